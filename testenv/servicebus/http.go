package servicebus

import (
	"encoding/json"
	"net/http"
)

// Handler serves health and management over HTTP, as the official emulator does on port 5300:
//
//	GET /health   200 {"status":"healthy"}, or 503 once the broker is closed
//	GET /queues   the counts of every queue and subscription, by path
//	GET /$servicebus/websocket   AMQP over WebSockets, as Azure serves it on port 443
//
// Requests with an api-version query parameter go to Azure's administration API, which creates,
// reads, lists, updates and deletes queues, topics, subscriptions and rules, and reports message
// counts. AutoDeleteOnIdle and authorization rule keys are stored but have no effect. An
// unsupported setting fails with an error that names it.
func (b *Broker) Handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /$servicebus/websocket", b.serveWebSocket)
	mux.HandleFunc("GET /health", func(w http.ResponseWriter, _ *http.Request) {
		if b.isClosed() {
			writeJSON(w, http.StatusServiceUnavailable, map[string]string{"status": "unhealthy"})
			return
		}
		writeJSON(w, http.StatusOK, map[string]string{"status": "healthy"})
	})

	mux.HandleFunc("GET /queues", func(w http.ResponseWriter, _ *http.Request) {
		all := map[string]Counts{}
		for _, e := range b.namespace.all() {
			if e.kind == kindTopic {
				continue
			}
			if c, err := b.Counts(e.cfg.Name); err == nil {
				all[e.cfg.Name] = c
			}
		}
		writeJSON(w, http.StatusOK, all)
	})

	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if isAdmin(r) {
			b.serveAdmin(w, r)
			return
		}
		mux.ServeHTTP(w, r)
	})
}

func writeJSON(w http.ResponseWriter, status int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(v) // fails only if the client disconnected
}
