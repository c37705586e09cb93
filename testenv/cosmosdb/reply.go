package cosmosdb

import (
	"net/http"
	"strconv"
	"time"

	"github.com/orderworker/orderworker/internal/cosmos/jsondoc"
)

// Cosmos DB substatus codes.
const (
	substatusKeyMismatch       = 1001 // 400: the document and request partition keys differ
	substatusSessionUnreached  = 1002 // 404: the replica has not reached the session token
	substatusRangeGone         = 1002 // 410: no such partition key range
	substatusNotServable       = 1004 // 400: the client must execute the query plan
	substatusRIDMismatch       = 1024 // 400: the client's container _rid is stale
	substatusOwnerMissing      = 1003 // 404: the database or container itself is missing
	substatusControlPlaneToken = 5300 // 403: Entra ID tokens cannot manage resources
)

// reply is a response before serialization.
type reply struct {
	status    int
	substatus int
	etag      string
	session   string // the session token
	charge    float64
	header    map[string]string
	body      []byte
	mediaType string // defaults to application/json
	message   string // error message, for the history
}

func (r reply) failed() bool { return r.status >= 400 }

// with sets a header.
func (r reply) with(name, value string) reply {
	h := map[string]string{name: value}
	for n, v := range r.header {
		h[n] = v
	}
	r.header = h
	return r
}

// errorReply returns an error response in Azure's format.
func errorReply(status, substatus int, message string) reply {
	body := jsondoc.NewObject()
	body.Set("code", errorCode(status))
	body.Set("message", message)
	return reply{status: status, substatus: substatus, body: jsondoc.Encode(body), charge: 1, message: message}
}

// errorReplyWith is like errorReply, with one extra member in the body.
func errorReplyWith(status, substatus int, message, name, value string) reply {
	r := errorReply(status, substatus, message)
	if body, err := jsondoc.ParseObject(r.body); err == nil {
		body.Set(name, value)
		r.body = jsondoc.Encode(body)
	}
	return r
}

// resourceReply returns a successful response containing a resource.
func resourceReply(status int, resource *jsondoc.Object) reply {
	r := reply{status: status, body: jsondoc.Encode(resource), charge: 1}
	r.etag, _ = resource.Text("_etag")
	return r
}

func errorCode(status int) string {
	switch status {
	case http.StatusRequestEntityTooLarge:
		return "RequestEntityTooLarge"
	case http.StatusTooManyRequests:
		return "TooManyRequests"
	case 449:
		return "RetryWith"
	case http.StatusNotFound:
		return "NotFound"
	}

	code := ""
	for _, r := range http.StatusText(status) {
		if r != ' ' && r != '-' {
			code += string(r)
		}
	}

	return code
}

// headers returns the response headers. Azure always sends the request charge and activity ID, and
// a session token if a container is involved.
func (r reply) headers(activity string) http.Header {
	h := http.Header{}
	h.Set("Content-Type", r.mediaType)
	if r.mediaType == "" {
		h.Set("Content-Type", "application/json")
	}

	h.Set("Date", time.Now().UTC().Format(http.TimeFormat))
	h.Set("x-ms-activity-id", activity)
	h.Set("x-ms-request-charge", strconv.FormatFloat(r.charge, 'f', -1, 64))
	h.Set("x-ms-gatewayversion", "version=2.14.0")
	h.Set("Cache-Control", "no-store, no-cache")
	if r.failed() || r.substatus != 0 {
		h.Set("x-ms-substatus", strconv.Itoa(r.substatus))
	}
	if r.etag != "" {
		h.Set("etag", r.etag)
	}

	if r.session != "" {
		h.Set("x-ms-session-token", r.session)
	}

	for n, v := range r.header {
		h.Set(n, v)
	}

	return h
}
