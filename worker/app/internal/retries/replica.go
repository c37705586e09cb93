package retries

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/orderworker/orderworker/worker"
)

// A Replica is the [Source] for the worker on this machine.
type Replica struct {
	client          *http.Client
	address, source string
}

// NewReplica returns one source of the worker whose health endpoint listens on address.
func NewReplica(client *http.Client, address, source string) (Replica, error) {
	host, port, err := net.SplitHostPort(address)
	if err == nil && (host == "" || net.ParseIP(host).IsUnspecified()) {
		address = net.JoinHostPort("127.0.0.1", port)
	}
	if !loopbackAddress(address) {
		return Replica{}, fmt.Errorf(
			"WORKER_HEALTH_ADDRESS is %q, but --local needs the worker to listen on an address such as 127.0.0.1:8080",
			address)
	}
	return Replica{client: client, address: address, source: source}, nil
}

// List implements [Source].
func (r Replica) List(ctx context.Context, limit int) ([]worker.Retry, error) {
	var found []worker.Retry
	err := r.call(ctx, http.MethodGet, nil, &found)
	return found[:min(len(found), limit)], err
}

// RetryNow implements [Source].
func (r Replica) RetryNow(ctx context.Context, sequences []int64) (Woken, error) {
	waiting, err := r.List(ctx, math.MaxInt)
	if err != nil {
		return Woken{}, err
	}

	query := url.Values{}
	for _, n := range sequences {
		query.Add("sequence", strconv.FormatInt(n, 10))
	}

	var woken Woken
	if err := r.call(ctx, http.MethodPost, query, &woken.Messages); err != nil {
		return Woken{}, err
	}

	for _, m := range waiting {
		if len(sequences) == 0 || slices.Contains(sequences, m.SequenceNumber) {
			woken.noteWait(m)
		}
	}
	return woken, nil
}

func (r Replica) call(ctx context.Context, method string, query url.Values, result any) error {
	request, err := http.NewRequestWithContext(ctx, method, "http://"+r.address+"/retries?"+query.Encode(), nil)
	if err != nil {
		return err
	}

	request.Header.Set(sourceHeader, r.source)

	response, err := r.client.Do(request)
	if err != nil {
		return fmt.Errorf("no response from %s. Check that the worker is running with this WORKER_HEALTH_ADDRESS: %w",
			r.address, err)
	}
	defer response.Body.Close()

	if response.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(io.LimitReader(response.Body, 200)) // the status suffices without it
		return fmt.Errorf("%s returned %s: %q", r.address, response.Status, strings.TrimSpace(string(text)))
	}

	return json.NewDecoder(response.Body).Decode(result)
}
