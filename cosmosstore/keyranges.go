package cosmosstore

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
)

const (
	headerRangeID      = "X-Ms-Documentdb-Partitionkeyrangeid"
	headerContinuation = "X-Ms-Continuation"
)

// partitionKeyRange describes a physical partition. Parents are the ranges it was split from.
type partitionKeyRange struct {
	ID      string   `json:"id"`
	Parents []string `json:"parents"`
}

// partitionKeyRanges returns the IDs of the container's physical partitions. It uses the REST API
// because azcosmos v1.5 exposes range bounds but not range IDs.
func (s *Store) partitionKeyRanges(ctx context.Context) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, operationTimeout)
	defer cancel()

	var ids, split []string
	for token := ""; ; {
		ranges, next, err := s.keyRangePage(ctx, token)
		if err != nil {
			return nil, err
		}
		for _, r := range ranges {
			ids = append(ids, r.ID)
			split = append(split, r.Parents...)
		}

		if next == "" {
			return slices.DeleteFunc(ids, func(id string) bool { return slices.Contains(split, id) }), nil
		}
		token = next
	}
}

func (s *Store) keyRangePage(ctx context.Context, token string) (ranges []partitionKeyRange, next string, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, s.opts.Endpoint, nil)
	if err != nil {
		return nil, "", err
	}

	link := "dbs/" + s.opts.Database + "/colls/" + s.opts.Container
	date := time.Now().UTC().Format(http.TimeFormat)
	authorization, err := s.authorizeKeyRanges(ctx, req.URL, link, date)
	if err != nil {
		return nil, "", err
	}

	req.URL.Path = "/" + link + "/pkranges"
	req.Header.Set("Authorization", authorization)
	req.Header.Set("X-Ms-Date", date)
	req.Header.Set("X-Ms-Version", "2018-12-31")
	if token != "" {
		req.Header.Set(headerContinuation, token)
	}

	resp, err := s.opts.Transport.Do(req)
	if err != nil {
		return nil, "", err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, "", fmt.Errorf("reading partition key ranges: %s", resp.Status)
	}

	var page struct {
		Ranges []partitionKeyRange `json:"PartitionKeyRanges"`
	}

	err = json.NewDecoder(resp.Body).Decode(&page)
	return page.Ranges, resp.Header.Get(headerContinuation), err
}

// authorizeKeyRanges returns the Authorization header for reading the ranges of a container link.
// Like azcosmos, it escapes a key signature but not a token.
func (s *Store) authorizeKeyRanges(ctx context.Context, endpoint *url.URL, link, date string) (string, error) {
	if s.opts.Key == "" {
		scope := endpoint.Scheme + "://" + endpoint.Hostname() + "/.default"
		token, err := s.opts.Credential.GetToken(ctx, policy.TokenRequestOptions{Scopes: []string{scope}})
		return "type=aad&ver=1.0&sig=" + token.Token, err
	}

	key, err := base64.StdEncoding.DecodeString(string(s.opts.Key))
	if err != nil {
		return "", err
	}

	mac := hmac.New(sha256.New, key)
	fmt.Fprintf(mac, "get\npkranges\n%s\n%s\n\n", link, strings.ToLower(date))
	return url.QueryEscape("type=master&ver=1.0&sig=" + base64.StdEncoding.EncodeToString(mac.Sum(nil))), nil
}
