package main

import (
	"crypto/subtle"
	"errors"
	"net/http"
	"strings"
)

// clients maps client names to passwords. Replace it with your service's authentication; the API
// needs only a verified, stable name for the caller.
type clients map[string]string

func parseClients(list string) (clients, error) {
	c := clients{}
	for entry := range strings.SplitSeq(list, ",") {
		name, password, _ := strings.Cut(strings.TrimSpace(entry), ":")
		if name == "" || password == "" {
			return nil, errors.New("set API_CLIENTS to name:password pairs, separated by commas")
		}
		c[name] = password
	}
	return c, nil
}

func (c clients) authenticate(r *http.Request, _ []byte) (string, error) {
	name, password, _ := r.BasicAuth()
	want, known := c[name]
	if !known || subtle.ConstantTimeCompare([]byte(password), []byte(want)) != 1 {
		return "", errors.New("unknown client or wrong password")
	}
	return name, nil
}
