package page

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/pending"
	"github.com/orderworker/orderworker/internal/ops/queue"
	"github.com/orderworker/orderworker/internal/ops/review"
	"github.com/orderworker/orderworker/internal/textfmt"
)

// shownBody limits the display of one body.
const shownBody = 32 << 10

// messagePage shows a dead letter or an archived message.
type messagePage struct {
	Item     review.Item
	Path     string
	Archived bool
	ID       string
	Sender   *causeLink
	Notices  []review.Notice
	Body     queue.Body
	// Decoded is true if Body.Text was decompressed or unwrapped.
	Decoded bool
	// HasBody is true if there are bytes to download.
	HasBody    bool
	Stored     string
	Comparison review.Comparison
	Facts      []queue.Fact
	Program    string
	Offers     []offer
	// Refusals explains the actions that are unavailable.
	Refusals []string
	// ReadOnly explains why the user cannot act.
	ReadOnly error
	Next     int64
	// Others are the indexed dead letters with the same key.
	Others  []int64
	Running []job
}

// offer is an action with the data for its form.
type offer struct {
	review.Offer
	Path    string
	Verdict review.Kind
	// Attempt is the attempt that a resolution is about.
	Attempt int
	// Steps are the calls that a resolution may be about.
	Steps []string
	// Results are the outcomes that those calls need.
	Results []pending.ExpectedResult
	// NeedsTTL is true if the form must ask for a new time to live.
	NeedsTTL bool
	// NeedsProgram is true if the operator must confirm that the message belongs to this program.
	NeedsProgram bool
	// Main is true for the action that is expanded.
	Main bool
}

func sequenceOf(r *http.Request) (int64, error) {
	n, err := strconv.ParseInt(r.PathValue("sequence"), 10, 64)
	if err != nil || n < 1 {
		return 0, notFound("This is not a valid sequence number.")
	}
	return n, nil
}

// messagePath returns the path of the message that a request is about.
func (s *sourcePages) messagePath(r *http.Request) string {
	if id := r.PathValue("archive"); id != "" {
		return s.Base + "/archive/" + url.PathEscape(id)
	}
	return s.Base + "/messages/" + url.PathEscape(r.PathValue("sequence"))
}

func (s *sourcePages) withMessage(serve func(http.ResponseWriter, *http.Request, review.Item) error) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		item, err := s.find(r)
		if err != nil {
			return err
		}
		return serve(w, r, item)
	}
}

// find loads and examines the message that a request's path names.
func (s *sourcePages) find(r *http.Request) (review.Item, error) {
	ctx, cancel := context.WithTimeout(r.Context(), pageTimeout)
	defer cancel()

	if id := r.PathValue("archive"); id != "" {
		m, err := s.Reviewer.Archived(ctx, id)
		switch {
		case errors.Is(err, journal.ErrNotArchived):
			return review.Item{}, notFound("This message is not in the archive. It may have expired or been erased.")
		case err != nil:
			return review.Item{}, s.upstream("The archive could not be read", err)
		}
		return s.Reviewer.WithCorrections(ctx, s.Reviewer.Examine(ctx, m)), nil
	}

	n, err := sequenceOf(r)
	if err != nil {
		return review.Item{}, err
	}

	item, err := s.Reviewer.Find(ctx, n)
	switch {
	case errors.Is(err, review.ErrAbsent):
		return item, notFound(fmt.Sprintf("There is no dead letter %d. If it was removed, it is in the history.", n))
	case err != nil:
		return item, s.upstream("The dead letter could not be read", err)
	}

	s.index.put(item, s.Settings())

	return item, nil
}

func (s *sourcePages) message(w http.ResponseWriter, r *http.Request, item review.Item) error {
	m := item.DeadLetter
	p := messagePage{
		Item:       item,
		Path:       s.messagePath(r),
		Archived:   r.PathValue("archive") != "",
		Body:       queue.BodyOf(m.Decoded, shownBody),
		Sender:     s.causeOf(m),
		Comparison: item.Comparison(),
		Facts:      m.Facts(s.Settings().Queue),
		ReadOnly:   s.guard.checkOperator(r),
		Others:     s.index.sameKey(item.Digest()),
		Running:    s.jobs.running(),
	}

	p.ID, _ = m.MessageID()
	_, p.HasBody = m.Content()

	if item.Content != nil && len(item.Content) <= shownBody {
		p.Decoded = p.Body.Binary
		p.Body = queue.Body{Kind: p.Body.Kind, Bytes: p.Body.Bytes, Text: textfmt.Indented(item.Content)}
	}
	if item.Stored != nil {
		p.Stored = item.StoredText(shownBody)
	}

	program, version := m.Program()
	p.Program = strings.TrimSpace(program + " " + version)

	title := "Archived message"
	if !p.Archived {
		title = "Dead letter"
		p.Notices = item.Notices(s.Settings(), time.Now())
		p.Next = s.next(r.Context(), m.Sequence)
	}
	if p.ReadOnly == nil {
		p.Offers = s.offers(r.Context(), p)
		p.Refusals = refusals(p.Offers)
	}

	return s.show(w, r, "message", fmt.Sprintf("%s %d", title, m.Sequence), p)
}

// next returns the sequence number of the following dead letter, or zero.
func (s *sourcePages) next(ctx context.Context, sequence int64) int64 {
	for m, err := range s.Reviewer.Messages(ctx, sequence+1, 0) {
		if err == nil {
			return m.Sequence
		}
	}
	return 0
}

// versionsTimeout limits the search for earlier dead letters with the same key.
const versionsTimeout = 3 * time.Second

// offers returns the actions for a message, each with every field that it needs to succeed.
func (s *sourcePages) offers(ctx context.Context, p messagePage) []offer {
	m, v := p.Item.DeadLetter, p.Item.Verdict

	var earlier []int64
	var searchErr error
	if !p.Archived {
		ctx, cancel := context.WithTimeout(ctx, versionsTimeout)
		defer cancel()
		earlier, searchErr = s.Reviewer.OfKey(ctx, m, m.Sequence)
	}

	var offers []offer
	for _, base := range review.Offers(m, v, s.Settings(), review.Choice{}, time.Now()) {
		if p.Archived && base.Action == journal.Discard {
			continue
		}

		o := s.offerWithFields(base.Action, p)
		o.Offer = o.WithEarlierVersions(p.Item, earlier)
		if searchErr != nil && p.Item.WouldApply(o.Action) {
			o.Warning = strings.TrimSpace(o.Warning +
				" Earlier dead letters could not all be checked for the same key.")
		}
		if o.Action == journal.Edit {
			if _, ok := p.Item.EditableBody(maxEditBytes); !ok {
				o.Refused = notEditable
			}
		}

		offers = append(offers, o)
	}

	// The advice is about a dead letter. An archived message is opened to be restored.
	first := slices.IndexFunc(offers, func(o offer) bool {
		return o.Refused == "" && (o.Action == v.Proposed() || p.Archived && v.Kind != review.Unreadable)
	})
	if first >= 0 {
		offers[first].Main = true
	}

	return offers
}

func refusals(offers []offer) []string {
	plain := make([]review.Offer, len(offers))
	for i, o := range offers {
		plain[i] = o.Offer
	}
	return review.Refusals(plain)
}

// offerWithFields returns an action with the fewest extra fields that make it available.
func (s *sourcePages) offerWithFields(action journal.Action, p messagePage) offer {
	v := p.Item.Verdict
	o := offer{Path: p.Path, Verdict: v.Kind, Attempt: v.Attempt, Steps: v.PendingSteps, Results: v.ExpectedResults()}
	ttl := review.TTL(time.Hour)

	for _, c := range []review.Choice{
		{},
		{NewTTL: ttl},
		{UnknownProgram: true},
		{NewTTL: ttl, UnknownProgram: true},
	} {
		c.Restoring = p.Archived
		o.Offer = review.OfferOf(action, p.Item.DeadLetter, v, s.Settings(), c, time.Now())
		o.NeedsTTL = c.NewTTL > 0
		o.NeedsProgram = c.UnknownProgram
		if o.Refused == "" {
			break
		}
	}

	return o
}

func (s *sourcePages) export(w http.ResponseWriter, _ *http.Request, item review.Item) error {
	line, err := queue.ExportLine(item.DeadLetter)
	if err != nil {
		return statusError{http.StatusInternalServerError, "The message could not be exported: " + err.Error()}
	}

	attach(w, "application/x-ndjson", fmt.Sprintf("dead-letter-%d.jsonl", item.DeadLetter.Sequence))
	_, _ = w.Write(append(line, '\n')) // the client may have disconnected

	return nil
}

// body serves the body exactly as it was sent.
func (s *sourcePages) body(w http.ResponseWriter, _ *http.Request, item review.Item) error {
	content, ok := item.DeadLetter.Content()
	if !ok {
		return notFound("The body is neither text nor binary data. Export the message instead.")
	}

	attach(w, "application/octet-stream", fmt.Sprintf("body-%d", item.DeadLetter.Sequence))
	_, _ = w.Write(content) // the client may have disconnected

	return nil
}
