package page

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/pending"
	"github.com/orderworker/orderworker/internal/ops/review"
	"github.com/orderworker/orderworker/internal/textfmt"
)

const (
	// actWaitLimit is how long an action waits for a running plan or another process's locks.
	actWaitLimit = 8 * time.Second
	// actTimeout limits one action. The action continues if the client disconnects.
	actTimeout = time.Minute
)

// act performs an action on a dead letter or an archived message.
func (s *sourcePages) act(w http.ResponseWriter, r *http.Request) error {
	action := journal.Action(r.PathValue("action"))
	known := action.Plannable() || action == journal.Resolve
	if r.PathValue("archive") != "" && action == journal.Discard || !known {
		return notFound("There is no such action.")
	}

	c, err := commandOf(r, action)
	if err != nil {
		return err
	}

	out, err := s.perform(r, c)
	if err != nil {
		return err
	}

	return s.showOutcome(w, r, c, out)
}

// perform runs a command on the message that the request's path names.
func (s *sourcePages) perform(r *http.Request, c review.Command) (out review.Outcome, err error) {
	ctx, cancel := s.actionContext()
	defer cancel()

	if r.PathValue("archive") != "" {
		out, err = s.restore(ctx, r, c)
	} else {
		out, err = s.actExclusive(ctx, r, c)
	}

	if _, ok := errors.AsType[statusError](err); ok {
		return out, err
	}
	if out.Result == "" {
		return out, s.upstream("The action failed", err)
	}

	return out, nil
}

func (s *sourcePages) actionContext() (context.Context, context.CancelFunc) {
	ctx, stop := s.background()
	ctx, cancel := context.WithTimeout(ctx, actTimeout)

	return ctx, func() {
		cancel()
		stop()
	}
}

func (s *sourcePages) actExclusive(ctx context.Context, r *http.Request, c review.Command) (review.Outcome, error) {
	n, err := sequenceOf(r)
	if err != nil {
		return review.Outcome{}, err
	}

	waiting, cancel := context.WithTimeout(ctx, actWaitLimit)
	defer cancel()

	if !s.jobs.acquire(waiting) {
		return review.Outcome{}, statusError{
			http.StatusConflict, "A plan is running. Try again when it has finished.",
		}
	}
	defer s.jobs.release()

	out, err := s.Reviewer.Act(ctx, c, n)
	s.index.acted(out)

	return out, err
}

func (s *sourcePages) restore(ctx context.Context, r *http.Request, c review.Command) (review.Outcome, error) {
	item, err := s.find(r)
	if err != nil {
		return review.Outcome{}, err
	}
	defer s.index.keyChanged(item.DocumentID)

	c.Origin = journal.FromArchive
	return s.Reviewer.ImportOne(ctx, c, item.DeadLetter)
}

func choiceOf(r *http.Request) review.Choice {
	return review.Choice{
		Acknowledged:   r.PostForm.Get("acknowledged") == "yes",
		Again:          r.PostForm.Get("again") == "yes",
		UnknownProgram: r.PostForm.Get("unknown") == "yes",
	}
}

// commandOf reads the fields that the forms of all actions share.
func commandOf(r *http.Request, action journal.Action) (review.Command, error) {
	return commandAbout(r, action, nil)
}

// commandAbout is [commandOf] for a form about a claim, which may be nil. The form for a committed
// key needs neither an attempt nor an outcome.
func commandAbout(r *http.Request, action journal.Action, claim *pending.Claim) (c review.Command, err error) {
	user, _ := userOf(r)
	c = review.Command{
		Action:   action,
		Actor:    user.Name,
		Why:      textfmt.Truncate(r.PostForm.Get("why"), review.MaxWhy),
		Choice:   choiceOf(r),
		Expect:   review.Kind(r.PostForm.Get("verdict")),
		Patience: actWaitLimit,
	}
	if strings.TrimSpace(c.Why) == "" {
		return c, badRequest("A reason is required. Go back and enter one.")
	}

	if action == journal.Resolve {
		outcome := strings.TrimSpace(r.PostForm.Get("outcome"))
		if claim != nil {
			outcome = claim.DefaultOutcome(r.PostForm.Get("found"), outcome)
		}
		c.Choice.Resolution, err = pending.ParseResolution(r.PostForm.Get("found"), outcome)
		c.Choice.Resolution.Step = r.PostForm.Get("step")
	} else {
		c.Choice.NewTTL, err = review.ParseTTL(r.PostForm.Get("ttl"))
	}
	if err != nil {
		return c, badRequest("Go back and correct the form: " + err.Error() + ".")
	}

	if action == journal.Resolve {
		attempt, err := strconv.Atoi(r.PostForm.Get("attempt"))
		committed := claim != nil && claim.Claim == nil
		if !committed && (err != nil || attempt < 1) {
			return c, badRequest("The form does not name the attempt. Go back and reload the page.")
		}
		c.Choice.Resolution.Attempt = attempt
	}

	return c, nil
}
