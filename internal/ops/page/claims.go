package page

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"

	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/pending"
	"github.com/orderworker/orderworker/internal/ops/review"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/reason"
)

const (
	// claimRows is how many claims the page lists, and claimsCounted how many are kept to be counted.
	claimRows     = 100
	claimsCounted = 1000
)

// claimsPage lists the claims that need an operator, or shows the one that Query selects.
type claimsPage struct {
	Query pending.ClaimQuery
	Claim *pending.Claim
	// Closed is true if an operator has closed Claim as finished.
	Closed bool
	List   panel[pending.Claim]
	// Problem says why Query selects no claim.
	Problem string
}

func (s *sourcePages) claimRoutes() {
	if s.Claims != nil {
		s.get("/claims", s.claims)
		s.post("/claims/resolve", s.resolveClaim)
		s.post("/claims/close", s.closeClaim)
	}
}

func claimQueryOf(r *http.Request) pending.ClaimQuery {
	q := r.URL.Query()
	return pending.ClaimQuery{Value: q.Get("key"), Caller: q.Get("caller"), Partition: q.Get("partition")}
}

// storedClaims are the oldest claims that need an operator. err explains why some may be missing.
type storedClaims struct {
	oldest []pending.Claim
	err    string
}

func (s *sourcePages) listClaims(ctx context.Context) storedClaims {
	if s.Claims == nil {
		return storedClaims{}
	}

	oldest, err := s.Claims.List(ctx, claimsCounted)
	return storedClaims{oldest, s.explain(err)}
}

// panel lists up to rows of the claims, except those of the given dead letters.
func (c storedClaims) panel(rows int, except []review.Digest) panel[pending.Claim] {
	claims := slices.DeleteFunc(slices.Clone(c.oldest), func(claim pending.Claim) bool {
		return slices.ContainsFunc(except, func(d review.Digest) bool { return d.OfClaim(claim) })
	})

	return panel[pending.Claim]{
		Rows:    claims[:min(len(claims), rows)],
		Total:   len(claims),
		Partial: c.err != "" || len(c.oldest) == claimsCounted,
		Err:     c.err,
	}
}

// AllClaims counts the claims that need an operator, with or without a dead letter.
func (s sourceSummary) AllClaims() panel[struct{}] {
	return panel[struct{}]{Total: s.Claims.Total + s.Stored.Total, Partial: s.Claims.Partial || s.Stored.Partial}
}

func (s *sourcePages) claims(w http.ResponseWriter, r *http.Request) error {
	ctx, cancel := context.WithTimeout(r.Context(), pageTimeout)
	defer cancel()

	p := claimsPage{Query: claimQueryOf(r)}
	f := frame{Title: "Claims in doubt or unfinished", Section: "dashboard", Source: s, Page: &p}
	if p.Query.Value == "" {
		p.List = s.listClaims(ctx).panel(claimRows, nil)
		return s.render(w, r, http.StatusOK, "claims", f)
	}

	status := http.StatusOK
	switch claim, err := s.Claims.Find(ctx, p.Query); {
	case errors.Is(err, worker.ErrNotFound):
		status = http.StatusNotFound
		p.Problem = "This key has no claim. For a request, enter its caller too."
	case errors.Is(err, pending.ErrAmbiguousClaim):
		p.Problem = "Several partitions have a claim with this key. Enter the partition too."
	case err != nil:
		return s.upstream("The claim could not be read", err)
	default:
		f.Title = "Claim"
		p.Claim = &claim
		p.Closed = claim.Closed(ctx, s.Claims.Log)
	}

	return s.render(w, r, status, "claims", f)
}

// A claimAction stores an operator's finding about a claim, and says what happens next.
type claimAction func(context.Context, pending.Claim, pending.Resolution, journal.Author) (string, error)

func (s *sourcePages) resolveClaim(w http.ResponseWriter, r *http.Request) error {
	return s.actOnClaim(w, r, s.Claims.Resolve)
}

func (s *sourcePages) closeClaim(w http.ResponseWriter, r *http.Request) error {
	status, err := strconv.Atoi(cmp.Or(r.PostForm.Get("status"), "0"))
	if err != nil {
		return badRequest("Go back and enter an HTTP status from 200 to 599, or none.")
	}

	return s.actOnClaim(w, r,
		func(ctx context.Context, claim pending.Claim, found pending.Resolution, by journal.Author) (string, error) {
			return s.Claims.Close(ctx, claim, found, status, by)
		})
}

func (s *sourcePages) actOnClaim(w http.ResponseWriter, r *http.Request, act claimAction) error {
	ctx, cancel := s.actionContext()
	defer cancel()

	claim, err := s.Claims.Find(ctx, claimQueryOf(r))
	by, invalid := commandAbout(r, journal.Resolve, &claim)
	if invalid != nil {
		return invalid
	}

	var next string
	if err == nil {
		next, err = act(ctx, claim, by.Choice.Resolution, by.Author())
	}

	p := outcomePage{Summary: "Done. " + next, OK: err == nil, Why: by.Why}
	switch refusal, refused := errors.AsType[*reason.Refusal](err); {
	case refused:
		p.Summary = "The claim was not resolved. " + refusal.Detail
	case errors.Is(err, worker.ErrNotFound):
		p.Summary = "The claim is gone. The history may show who resolved it."
	case err != nil:
		p.Summary = "The action failed: " + s.explain(err)
	}

	return s.redirect(w, r, s.outcomes.keep(p))
}
