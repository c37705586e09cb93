package page

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"
)

// The Microsoft Entra app roles that [ContainerApps] accepts.
const (
	ReaderRole   = "DeadLetter.Reader"
	OperatorRole = "DeadLetter.Operator"
)

// The headers that the built-in authentication of Container Apps and App Service sets, and removes
// from incoming requests.
const (
	NameHeader      = "X-MS-CLIENT-PRINCIPAL-NAME"
	principalHeader = "X-MS-CLIENT-PRINCIPAL"
)

// A User is someone who may view the UI.
type User struct {
	Name string
	// Operator is true if the user may also act.
	Operator bool
}

// An Authenticator identifies the user making a request, or returns an error to deny access.
type Authenticator func(*http.Request) (User, error)

var errAnonymous = statusError{http.StatusUnauthorized, "You are not signed in."}

// TrustedProxy treats everyone who is named in [NameHeader] as an operator. Use it only if every
// request passes a proxy that sets this header.
func TrustedProxy(r *http.Request) (User, error) {
	name := strings.TrimSpace(r.Header.Get(NameHeader))
	if name == "" {
		return User{}, errAnonymous
	}
	return User{Name: name, Operator: true}, nil
}

// ContainerApps authenticates users through the built-in authentication of Azure Container Apps,
// and requires [ReaderRole] or [OperatorRole].
//
// That authentication is a separate resource, which can be missing or disabled without the
// container being told. Clients could then set the identity headers themselves. The UI therefore
// requests its own health path at publicURL without credentials, and trusts the headers only while
// the platform responds with 401 or 302. It reuses each result for [probeInterval].
func ContainerApps(publicURL *url.URL) Authenticator {
	probe := &signInProbe{url: publicURL.JoinPath(healthPath).String()}

	return func(r *http.Request) (User, error) {
		if err := probe.check(r.Context()); err != nil {
			return User{}, statusError{http.StatusServiceUnavailable, fmt.Sprintf(
				"Access is disabled because sign-in could not be verified: %v. "+
					"Configure the container app to require authentication on all paths.", err)}
		}
		return principalOf(r.Header)
	}
}

func principalOf(h http.Header) (User, error) {
	var principal struct {
		Provider string `json:"auth_typ"`
		NameType string `json:"name_typ"`
		RoleType string `json:"role_typ"`
		Claims   []struct {
			Type  string `json:"typ"`
			Value string `json:"val"`
		} `json:"claims"`
	}

	text, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(h.Get(principalHeader), "="))
	if err != nil || json.Unmarshal(text, &principal) != nil || !strings.EqualFold(principal.Provider, "aad") {
		return User{}, errAnonymous
	}

	claims := map[string][]string{}
	for _, c := range principal.Claims {
		claims[c.Type] = append(claims[c.Type], c.Value)
	}

	// The header can hold the display name, which is not unique.
	names := slices.Concat(claims["preferred_username"], h.Values(NameHeader), claims[principal.NameType])
	roles := slices.Concat(claims["roles"], claims[principal.RoleType])
	user := User{Name: strings.TrimSpace(cmp.Or(names...)), Operator: slices.Contains(roles, OperatorRole)}

	switch {
	case user.Name == "":
		return User{}, errAnonymous
	case !user.Operator && !slices.Contains(roles, ReaderRole):
		return User{}, forbidden("You need the " + ReaderRole + " or " + OperatorRole + " role. " +
			"Ask an administrator to assign one, then sign in again.")
	}

	return user, nil
}

const (
	probeTimeout = 5 * time.Second
	// probeInterval is how long a probe result is cached.
	probeInterval = 10 * time.Second
)

// A signInProbe checks that the platform challenges anonymous requests.
type signInProbe struct {
	url string

	mu      sync.Mutex
	expires time.Time
	err     error
}

func (p *signInProbe) check(ctx context.Context) error {
	p.mu.Lock()
	defer p.mu.Unlock()

	if time.Now().After(p.expires) {
		p.err = p.send(context.WithoutCancel(ctx)) // other requests share the result
		p.expires = time.Now().Add(probeInterval)
	}

	return p.err
}

func (p *signInProbe) send(ctx context.Context) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, p.url, nil)
	if err != nil {
		return err
	}

	client := http.Client{
		Timeout:       probeTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()

	// A 403 proves nothing: an IP restriction also returns it.
	if response.StatusCode != http.StatusUnauthorized && response.StatusCode != http.StatusFound {
		return fmt.Errorf("an anonymous request to %s returned %s", p.url, response.Status)
	}

	return nil
}
