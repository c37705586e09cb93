package review

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/internal/ops/source"
	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/internal/userfile"
)

// The versions of the file format.
const (
	planVersion = 1
	// guardedPlanVersion is for a plan with [PlanHeader.Overtaken]. A program that does not know the
	// member must refuse the plan, because it would apply it without the check.
	guardedPlanVersion = 2
)

// A Plan lists actions on dead letters, in sequence order. 100,000 steps take about 20 MB.
type Plan struct {
	PlanHeader
	Steps []journal.PlanStep
}

// A PlanHeader is the first line of a plan file.
type PlanHeader struct {
	Version int `json:"plan"`
	// ID identifies the plan in the journal.
	ID    string `json:"id"`
	Queue string `json:"queue"`
	// Forwarded is true if the dead letters are in the queue itself.
	Forwarded bool `json:"forwarded,omitempty"`
	// Program is the program that made the plan, and the one that may apply it.
	Program string `json:"program,omitempty"`
	// Scope holds the settings that the plan was made with.
	Scope source.Scope `json:"settings,omitzero"`
	// Keys repeats Scope in the form that release 9f69065 reads.
	Keys      string    `json:"keys,omitempty"`
	CreatedAt time.Time `json:"createdAt"`
	CreatedBy string    `json:"createdBy"`
	// Overtaken is the filter of a plan that excludes overtaken dead letters. Each step is then
	// checked again when it is applied.
	Overtaken []Overtaken `json:"overtaken,omitempty"`
	// Choice holds the options for both planning and applying.
	Choice
}

// planEnd is the last line of a plan file. It detects truncation and modification.
type planEnd struct {
	Steps  int    `json:"steps"`
	SHA256 string `json:"sha256"`
}

// Write writes the plan as a file for [ReadPlan].
func (p Plan) Write(out io.Writer) error {
	p.Version = planVersion
	if len(p.Overtaken) > 0 {
		p.Version = guardedPlanVersion
	}

	var text bytes.Buffer
	line := func(v any) error {
		one, err := json.Marshal(v)
		text.Write(append(textfmt.VisibleJSON(one), '\n'))
		return err
	}

	err := line(p.PlanHeader)
	for _, s := range p.Steps {
		err = errors.Join(err, line(s))
	}

	sum := sha256.Sum256(text.Bytes())
	if err = errors.Join(err, line(planEnd{Steps: len(p.Steps), SHA256: hex.EncodeToString(sum[:])})); err != nil {
		return err
	}

	_, err = text.WriteTo(out)
	return err
}

// errPlan is wrapped by every error about an invalid plan file.
var errPlan = errors.New("not a valid plan")

func planFault(format string, args ...any) error {
	return fmt.Errorf("%w: %s. Make a new one with the plan command", errPlan, fmt.Sprintf(format, args...))
}

// ReadPlan reads and verifies a whole plan.
func ReadPlan(in io.Reader) (Plan, error) {
	var p Plan
	text, err := planLines(in)
	if err != nil {
		return p, fmt.Errorf("%w: %w", errPlan, err)
	}

	last := bytes.LastIndexByte(bytes.TrimSuffix(text, []byte("\n")), '\n') + 1
	lines := bytes.SplitAfter(text[:last], []byte("\n"))
	if err := json.Unmarshal(lines[0], &p.PlanHeader); err != nil || p.Version == 0 || p.ID == "" {
		return p, planFault("its first line is not the header of a plan, or nothing follows it")
	}
	if p.Version != planVersion && p.Version != guardedPlanVersion {
		return p, planFault("it has version %d, and this program reads up to version %d", p.Version, guardedPlanVersion)
	}

	var end planEnd
	sum := sha256.Sum256(text[:last])
	if err := json.Unmarshal(text[last:], &end); err != nil || end.SHA256 != hex.EncodeToString(sum[:]) {
		return p, planFault("it was truncated or modified")
	}

	for _, line := range lines[1 : len(lines)-1] { // the last element is empty
		var s journal.PlanStep
		if err := json.Unmarshal(line, &s); err != nil || s.Sequence == 0 || !s.Action.Plannable() {
			return p, planFault("line %d is not a step", len(p.Steps)+2)
		}
		p.Steps = append(p.Steps, s)
	}

	return p, nil
}

// maxPlanEntry limits the header and each step of a plan file.
const maxPlanEntry = 1 << 20

// planLines restores the layout that [Plan.Write] checksums, so a plan survives being saved with
// another encoding, line ending or indentation.
func planLines(in io.Reader) ([]byte, error) {
	var text bytes.Buffer
	for record, err := range userfile.Records(in, maxPlanEntry) {
		if err != nil {
			return nil, err
		}
		if err := json.Compact(&text, record.Text); err != nil {
			return nil, fmt.Errorf("line %d: %w", record.Line, err)
		}
		text.WriteByte('\n')
	}
	return text.Bytes(), nil
}
