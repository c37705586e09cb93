package settings

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/orderworker/orderworker/internal/manifest"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/fingerprint"
)

// differences returns [Inheritance.Differences] for a command's settings before and after it has
// inherited.
func (p precedence) differences(before, after *draft) []string {
	ownTexts, usedTexts, workerTexts := before.texts(), after.texts(), before.workerTexts(p.record)
	hadDefaults := p.in.Settings[manifest.OriginSetting] == manifest.FromDefaults
	sameProgram := p.current.Program == before.program.Name

	var lines []string
	for _, s := range before.inheritable() {
		own, used := ownTexts[s.Variable], usedTexts[s.Variable]
		workers, known := workerTexts[s.Variable]
		if !known || own == workers {
			continue
		}

		unit := unitOf(s.Variable)
		chosen := p.configured[unit] || s.in(p.current.Settings) != ""
		uses := fmt.Sprintf("this command uses %s=%s", s.Variable, used)
		theWorker := "the worker of " + p.current.Source

		switch {
		case p.given[unit]:
			lines = append(lines, fmt.Sprintf("warning: %s, from a flag or variable, but %s has %s. "+
				"Unset it to treat messages as the worker does.", uses, theWorker, workers))
		case used != workers:
			lines = append(lines, fmt.Sprintf("warning: %s, from its Program.Defaults, but %s has %s. "+
				"To choose, pass --%s.", uses, theWorker, workers, s.Flag))
		case p.declared[unit]:
			lines = append(lines, fmt.Sprintf("note: %s, which %s was given, and not its own default of %s. "+
				"To choose, pass --%s.", uses, theWorker, own, s.Flag))
		case sameProgram && hadDefaults && !chosen:
			lines = append(lines, fmt.Sprintf("warning: %s, a default of %s that this build does not have. "+
				"To choose, pass --%s.", uses, theWorker, s.Flag))
		}
	}

	return lines
}

// workerTexts returns the texts of d with every value that the manifest has. It returns nil if one of
// those is unusable, which is an error only for a command that does not override it.
func (d *draft) workerTexts(r record) map[string]string {
	workers, _, err := d.inherit(precedence{record: r})
	if err != nil {
		return nil
	}
	return workers.texts()
}

// texts returns the inheritable settings by variable name, with one spelling for each value.
func (d *draft) texts() map[string]string {
	texts := map[string]string{}
	for _, s := range d.inheritable() {
		texts[s.Variable] = s.text()
	}

	a := manifest.AdmissionOf(d.worker.Admission)
	texts["WORKER_HASH_IGNORE"] = cmp.Or(strings.Join(a.Ignore, ","), noValue)
	texts["WORKER_HASH_ONLY"] = cmp.Or(strings.Join(a.Only, ","), noValue)

	// These forms follow from the content, so it makes no difference whether they are set.
	if a.Content == admission.Bytes || a.Form == fingerprint.FormJSON {
		texts["WORKER_HASH_FORM"] = noValue
	}

	delete(texts, "WORKER_DESTINATIONS") // they add up, so neither side wins
	return texts
}

// noValue is the text of an empty list, or a duration of zero.
const noValue = "(none)"

// text returns the setting's current value as a variable spells it.
func (s Setting) text() string {
	text := s.Value.String()
	no, yes, hasWords := strings.Cut(s.Value.Type(), "|")

	switch {
	case s.Value.Type() == "bool":
		return cmp.Or(text, "false")
	case hasWords && text == "true": // see namedBoolValue
		return yes
	case hasWords && s.Default != "":
		return cmp.Or(text, no)
	default:
		return cmp.Or(text, noValue)
	}
}
