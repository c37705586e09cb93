package servicebus

import (
	"context"
	"encoding/xml"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/orderworker/orderworker/testenv/history"
)

// maxAdminBody is the maximum size of a request body, in bytes.
const maxAdminBody = 1 << 20

// An adminRequest is a parsed administration API request. Names keep their original case.
type adminRequest struct {
	kind               adminKind
	parent, name, rule string // parent is the topic of a subscription and of its rules
	list               bool
	skip, top          int
	address            string // request URL without the query
	update             bool
	description        description
}

// adminKind is a resource type, spelled as in error messages.
type adminKind string

const (
	adminNamespace    adminKind = "Namespace"
	adminQueue        adminKind = "Queue"
	adminTopic        adminKind = "Topic"
	adminSubscription adminKind = "Subscription"
	adminRule         adminKind = "Rule"
	adminEntity       adminKind = "Entity" // a queue or a topic; the path is ambiguous
)

// An adminReply is an administration API response. after runs once the namespace is unlocked.
type adminReply struct {
	status int
	body   string // XML
	after  func()
}

func adminError(status int, format string, args ...any) adminReply {
	return adminReply{
		status: status,
		body: fmt.Sprintf("<Error><Code>%d</Code><Detail>%s</Detail></Error>",
			status, escapeXML(fmt.Sprintf(format, args...))),
	}
}

// isAdmin reports whether r targets the administration API, whose clients always send api-version.
func isAdmin(r *http.Request) bool { return r.URL.Query().Has("api-version") }

// serveAdmin serves Azure's administration API: Atom entries over HTTP.
func (b *Broker) serveAdmin(w http.ResponseWriter, r *http.Request) {
	a, err := readAdminRequest(r)
	var reply adminReply
	switch {
	case err != nil:
		reply = adminError(http.StatusBadRequest, "SubCode=40000. %v", err)
	case b.isClosed():
		reply = adminError(http.StatusServiceUnavailable, "the broker is closed")
	default:
		reply = b.executeAdmin(a, r)
	}

	b.opts.History.Add(
		history.Event{
			Op:     history.Administer,
			Entity: r.URL.Path,
			Status: reply.status,
			Note:   r.Method,
			Effect: reply.status < 300 && r.Method != http.MethodGet,
		},
	)
	w.Header().Set("Content-Type", "application/atom+xml;type=entry;charset=utf-8")
	w.WriteHeader(reply.status)
	if _, err := io.WriteString(w, reply.body); err != nil {
		b.opts.Logger.LogAttrs(context.Background(), slog.LevelDebug, "administration reply not sent",
			slog.Any("error", err))
	}
}

// executeAdmin authorizes and executes a request.
func (b *Broker) executeAdmin(a adminRequest, r *http.Request) adminReply {
	rights, problem := b.adminRights(r)
	if problem != "" {
		return adminError(http.StatusUnauthorized, "%s", problem)
	}

	do := map[string]func(adminRequest) adminReply{
		http.MethodGet: b.adminGetLocked, http.MethodPut: b.adminPutLocked, http.MethodDelete: b.adminDeleteLocked,
	}[r.Method]
	if do == nil {
		return adminError(http.StatusMethodNotAllowed, "method %s is not supported", r.Method)
	}

	b.namespace.mu.Lock()
	b.namespace.advanceLocked(time.Now())
	reply := adminReply{}
	if rights&Manage == Manage || r.Method == http.MethodGet && b.adminMissingLocked(a) {
		reply = do(a)
	} else {
		reply = a.unauthorized(r.Method)
	}

	b.namespace.mu.Unlock()
	if reply.after != nil {
		reply.after()
	}

	return reply
}

// adminRights returns the rights granted by the request's token, or why the token is invalid.
func (b *Broker) adminRights(r *http.Request) (Rights, string) {
	token := r.Header.Get("Authorization")
	if jwt, ok := strings.CutPrefix(token, "Bearer "); ok && jwt != "" {
		if !b.opts.AcceptJWT {
			return 0, "InvalidToken: tokens of type jwt are not accepted; set AcceptJWT"
		}
		return Manage, ""
	}
	rights, _, problem := verifySAS(token, sasHost(token)+r.URL.RequestURI(), b.opts.Keys, time.Now())
	return rights, problem
}

// unauthorized returns Azure's response to a request that lacks the Manage right.
func (a adminRequest) unauthorized(method string) adminReply {
	if a.kind == adminSubscription || a.kind == adminRule {
		operation := map[string]string{
			http.MethodGet:    "Get",
			http.MethodPut:    "CreateOrUpdate",
			http.MethodDelete: "Delete",
		}[method] + string(a.kind)
		if a.list {
			operation = "Enumerate" + string(a.kind) + "s"
		}
		return adminError(http.StatusUnauthorized,
			"401 SubCode=40100: Unauthorized : Unauthorized access for '%s' operation on endpoint '%s'.",
			operation, a.parent)
	}
	if method == http.MethodGet {
		return adminError(http.StatusUnauthorized, "Manage,EntityRead claims required for this operation.")
	}
	action := map[string]string{http.MethodPut: "EntityWrite", http.MethodDelete: "EntityDelete"}[method]
	return adminError(http.StatusUnauthorized, "SubCode=40100. Authorization failed for specified action: Manage,%s.",
		action)
}

// readAdminRequest parses the path, query and body of r.
func readAdminRequest(r *http.Request) (adminRequest, error) {
	a := adminRequest{top: 100, update: r.Header.Get("If-Match") != "", address: "http://" + r.Host + r.URL.Path}
	a.readPath(strings.Trim(r.URL.Path, "/"))
	for name, dst := range map[string]*int{"$skip": &a.skip, "$top": &a.top} {
		if s := r.URL.Query().Get(name); s != "" {
			n, err := strconv.Atoi(s)
			if err != nil || n < 0 {
				return a, fmt.Errorf("%s=%q is not a non-negative integer", name, s)
			}
			*dst = n
		}
	}

	if r.Method != http.MethodPut {
		return a, nil
	}

	var e struct {
		Content struct {
			Description description `xml:",any"`
		} `xml:"content"`
	}
	if err := xml.NewDecoder(http.MaxBytesReader(nil, r.Body, maxAdminBody)).Decode(&e); err != nil {
		return a, fmt.Errorf("invalid Atom entry: %w", err)
	}

	a.description = e.Content.Description
	if a.kind == adminEntity {
		kinds := map[string]adminKind{"QueueDescription": adminQueue, "TopicDescription": adminTopic}
		a.kind = kinds[a.description.XMLName.Local]
	}
	if a.list || a.kind == adminNamespace || a.description.XMLName.Local != string(a.kind)+"Description" {
		return a, fmt.Errorf("%q is not valid in a PUT to this path", a.description.XMLName.Local)
	}

	return a, nil
}

// readPath parses the path of an entity, subscription or rule, or of a collection of them.
func (a *adminRequest) readPath(path string) {
	parts := strings.Split(path, "/")
	is := func(i int, word string) bool { return i >= 0 && i < len(parts) && strings.EqualFold(parts[i], word) }
	n := len(parts)
	switch {
	case is(0, "$namespaceinfo"):
		a.kind = adminNamespace
	case is(0, "$Resources"):
		a.list = true
		a.kind = adminQueue
		if is(1, "Topics") {
			a.kind = adminTopic
		}
	case is(n-4, "Subscriptions") && is(n-2, "Rules"):
		a.kind = adminRule
		a.parent = strings.Join(parts[:n-4], "/")
		a.name = parts[n-3]
		a.rule = parts[n-1]
	case is(n-3, "Subscriptions") && is(n-1, "Rules"):
		a.kind = adminRule
		a.parent = strings.Join(parts[:n-3], "/")
		a.name = parts[n-2]
		a.list = true
	case is(n-1, "Subscriptions"):
		a.kind = adminSubscription
		a.parent = strings.Join(parts[:n-1], "/")
		a.list = true
	case is(n-2, "Subscriptions"):
		a.kind = adminSubscription
		a.parent = strings.Join(parts[:n-2], "/")
		a.name = parts[n-1]
	default:
		a.kind = adminEntity
		a.name = path
	}
}

// path returns the path of the target entity. For a rule, that is its subscription.
func (a adminRequest) path() string {
	if a.kind == adminSubscription || a.kind == adminRule {
		return normalizePath(a.parent + subscriptionsInfix + a.name)
	}
	return normalizePath(a.name)
}
