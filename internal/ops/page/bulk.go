package page

import (
	"fmt"
	"math"
	"net/http"
	"slices"
	"strconv"

	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/queue"
	"github.com/orderworker/orderworker/internal/ops/review"
)

// makePlan starts a plan for the checked rows, or for everything that matches the filter.
func (s *sourcePages) makePlan(w http.ResponseWriter, r *http.Request) error {
	_, f, err := readSelection(r.Form)
	if err != nil {
		return err
	}

	f.FirstSequence = 0

	if r.PostForm.Get("scope") == "ticked" {
		f = review.Filter{Sequences: map[int64]bool{}, Reasons: f.Reasons, Overtaken: f.Overtaken}
		for _, text := range r.PostForm["sequence"] {
			n, _ := strconv.ParseInt(text, 10, 64) // zero if invalid
			f.Sequences[n] = true
		}
		if len(f.Sequences) == 0 || f.Sequences[0] {
			return badRequest("No message is selected. Go back and select some, or choose all matching messages.")
		}
	}

	p := review.Planning{Filter: f, Choice: choiceOf(r), Action: journal.Action(r.PostForm.Get("action"))}
	if p.Action != "" && !p.Action.Plannable() {
		return badRequest("There is no such action.")
	}

	user, _ := userOf(r)
	id, ok := s.plan(user.Name, p)
	if !ok {
		return statusError{http.StatusConflict, "Too many plans are running. Wait for one to finish."}
	}

	return s.redirect(w, r, "/jobs/"+id)
}

func (s *sourcePages) withJob(serve func(http.ResponseWriter, *http.Request, job) error) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		j, ok := s.jobs.get(r.PathValue("id"))
		if !ok {
			return notFound("This plan is no longer available. The history shows what it did.")
		}
		return serve(w, r, j)
	}
}

func (s *sourcePages) job(w http.ResponseWriter, r *http.Request, j job) error {
	name := "plan"
	if j.Stage == waiting || j.Stage == applying || j.Stage == applied {
		name = "job"
	}
	return s.show(w, r, name, "Plan "+j.ID, j)
}

// planFile serves the plan in the format that the apply command reads.
func (s *sourcePages) planFile(w http.ResponseWriter, _ *http.Request, j job) error {
	attach(w, "application/x-ndjson", "plan-"+j.ID+".jsonl")
	_ = j.Plan.Write(w) // the client may have disconnected
	return nil
}

// Discards reports whether the plan discards anything.
func (j job) Discards() bool {
	return slices.ContainsFunc(j.Steps, func(s journal.PlanStep) bool { return s.Action == journal.Discard })
}

// discards exports the messages that a plan discards or has discarded.
func (s *sourcePages) discards(w http.ResponseWriter, r *http.Request, j job) error {
	attach(w, "application/x-ndjson", "discarded-"+j.ID+".jsonl")

	for m, err := range s.Reviewer.Discards(r.Context(), j.Plan) {
		var line []byte
		if err == nil {
			line, err = queue.ExportLine(m)
		}
		if err != nil {
			fmt.Fprintln(w, "The download is incomplete: "+s.explain(err)) // import rejects this line
			break
		}
		fmt.Fprintf(w, "%s\n", line)
	}

	return nil
}

// The range of the rate field, in messages per second.
const (
	minRate = 0.1
	maxRate = 1000
)

func (s *sourcePages) applyPlan(w http.ResponseWriter, r *http.Request, j job) error {
	c, err := commandOf(r, "") // each step has its own action
	if err != nil {
		return err
	}

	c.Patience = 0 // a plan runs in the background, so it can wait for a whole lock duration

	pace := s.Pace
	pace.Rate, err = strconv.ParseFloat(r.PostForm.Get("rate"), 64)

	switch {
	case err != nil || math.IsNaN(pace.Rate) || pace.Rate < minRate || pace.Rate > maxRate:
		return badRequest(fmt.Sprintf("The rate must be from %v to %v messages per second.", minRate, maxRate))
	case r.PostForm.Get("confirm") != "yes":
		return badRequest("Go back and confirm the number of messages.")
	case !s.apply(j.ID, c, pace):
		return statusError{http.StatusConflict, "This plan is already running or is not ready."}
	}

	return s.redirect(w, r, "/jobs/"+j.ID)
}

func (s *sourcePages) stopJob(w http.ResponseWriter, r *http.Request, j job) error {
	if j.cancel != nil {
		j.cancel()
	}
	return s.redirect(w, r, "/jobs/"+j.ID)
}
