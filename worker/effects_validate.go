package worker

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker/fingerprint"
	"github.com/orderworker/orderworker/worker/identity"
)

// The errors for empty effects, in a store of documents and in a [TxStore].
var (
	errNoEffect = errors.New("no effect and no error. Return at least one document, change or message, or an " +
		"Outcome. Otherwise Ignore the message, or Reject it with a non-nil error")
	errNoTxEffect = errors.New("no effect and no error. Run a statement in the transaction, return a message or an " +
		"Outcome, Ignore the message, or Reject it with a non-nil error")
)

// checkEffects validates effects against the rules common to all stores. The error completes the
// sentence "The handler returned".
func checkEffects(e Effects) error {
	switch {
	case e.ignored != "" && !e.empty():
		return errors.New("an Ignore together with other effects. Return one or the other")
	case e.ignored != "":
		return nil
	case e.empty() && !e.resolved:
		return errNoEffect
	case e.withoutRecord && len(e.Messages) > 0:
		return errors.New("messages WithoutRecord. A redelivery would send them again: remove WithoutRecord")
	case e.withoutRecord && len(e.Documents) > 0:
		return errors.New(
			"documents WithoutRecord. A redelivery would fail to create them: use Upsert, or remove WithoutRecord")
	case e.withoutRecord && len(e.Outcome) > 0:
		return errors.New("an Outcome WithoutRecord. It is stored in the inbox record: remove one of the two")
	}

	if err := CheckDocuments(e.Documents); err != nil {
		return err
	}
	if err := checkChanges(e); err != nil {
		return err
	}
	if err := e.checkVersion(); err != nil {
		return err
	}

	if len(e.Outcome) > MaxOutcome || len(e.Outcome) > 0 && !json.Valid(e.Outcome) {
		return fmt.Errorf("an Outcome of %d bytes. Use one JSON value of at most %d bytes", len(e.Outcome), MaxOutcome)
	}

	return nil
}

func checkChanges(e Effects) error {
	seen := map[string]bool{}
	for i, c := range e.Changes {
		if err := checkChange(c, e.withoutRecord); err != nil {
			return fmt.Errorf("a change, Changes[%d] (%s of %+q), that %w",
				i, c.Kind, textfmt.Clip(c.ID, maxReason), err)
		}
		if seen[c.ID] {
			return fmt.Errorf("a second change of %+q, Changes[%d]. Combine the two", textfmt.Clip(c.ID, maxReason), i)
		}
		seen[c.ID] = true
	}
	return nil
}

// checkChange returns an error that completes the sentence "a change that ...".
func checkChange(c Change, withoutRecord bool) error {
	if err := checkChangeID(c.ID); err != nil {
		return err
	}
	if c.err != nil {
		return fmt.Errorf("cannot be saved: %w", c.err)
	}
	if c.emptyCondition {
		return errors.New("has an empty condition. Pass a predicate to If or Where, or omit the call")
	}

	onUniqueKey := c.otherwise == CauseRejected && c.Kind == ChangeUpsert
	if c.otherwise != causeNone && c.Kind != ChangeInsert && c.Condition == "" && !onUniqueKey {
		return errors.New("has OrReject or OrIgnore without a condition. Use Insert, or a patch with Where")
	}

	switch c.Kind {
	case ChangeInsert, ChangeUpsert, ChangeReplace:
		switch {
		case c.Kind == ChangeInsert && c.ETag != "":
			return errors.New("has an ETag, which a new document cannot match. Use Replace")
		case !looksLikeObject(c.Content):
			return errors.New("has Content that is not one JSON object")
		case c.Kind == ChangeReplace && c.ETag == "":
			return errors.New("has no ETag. Pass the one that Read returned, or use Insert or Upsert")
		case c.ETag == "*":
			return errors.New(
				"has the ETag *, which matches any version. Pass the one that Read returned, or use Upsert")
		case c.TTL < 0 || c.TTL%time.Second != 0:
			return fmt.Errorf("has the TTL %v. Use a positive number of whole seconds", c.TTL)
		}
	case ChangePatch:
		return checkPatch(c, withoutRecord)
	case ChangeDelete:
	default:
		return errors.New("has an unknown Kind. Use Insert, Upsert, Replace, Patch or Delete")
	}

	if c.Condition != "" {
		return errors.New("has a Condition, which only a patch can have. Use an ETag")
	}

	return nil
}

// checkChangeID forbids the ids of inbox records, parts and journal entries. An id derived from a
// key is allowed even if it begins with a tilde, because an entity often has its partition's id.
func checkChangeID(id string) error {
	switch {
	case id == "":
		return invalidIDError("has no ID. Name the document")
	case identity.Reserved(id):
		return invalidIDError("has an ID that is reserved for inbox records and message parts. Use another ID")
	}
	return nil
}

func checkPatch(c Change, withoutRecord bool) error {
	if n := len(c.Operations); n == 0 || n > MaxPatchOperations {
		return fmt.Errorf("has %d Operations. Cosmos DB allows 1 to %d", n, MaxPatchOperations)
	}
	for i, o := range c.Operations {
		if err := checkPatchOperation(o, withoutRecord); err != nil {
			return fmt.Errorf("has Operations[%d] (%s %+q) %w", i, o.Kind, textfmt.Clip(o.Path, maxReason), err)
		}
	}
	return checkCondition(c)
}

// storeMembers are the document members reserved for the store and Cosmos DB.
var storeMembers = [...]string{
	"id", "request", "exactNumbers", "_orderworkerReceipt", "_etag", "_rid", "_self", "_ts", "_attachments",
}

func checkPatchOperation(o PatchOperation, withoutRecord bool) error {
	first, _, _ := strings.Cut(strings.TrimPrefix(o.Path, "/"), "/")
	if !strings.HasPrefix(o.Path, "/") || o.Path == "/" || strings.Contains(o.Path, "//") ||
		strings.HasSuffix(o.Path, "/") {
		return errors.New("whose Path is not a JSON pointer such as /order/status")
	}

	if slices.Contains(storeMembers[:], first) {
		return fmt.Errorf("on /%s, which is reserved for the store. Remove the operation", first)
	}

	switch o.Kind {
	case PatchSet, PatchAdd, PatchReplace, PatchRemove:
	case PatchIncrement:
		if _, ok := o.Value.(int64); !ok { // the only type that azcosmos accepts
			return errors.New("whose Value is not an int64")
		}
		if withoutRecord {
			return errors.New("WithoutRecord. A redelivery would be counted twice: remove WithoutRecord")
		}
	default:
		return errors.New("of an unknown Kind. Use Set, Add, Remove or Increment")
	}

	if withoutRecord && inArray(o.Path) {
		return errors.New("of an array element WithoutRecord. A redelivery would apply it twice: remove WithoutRecord")
	}

	return nil
}

// inArray reports whether a path may address an array element. Such an operation is not idempotent:
// repeating it would insert or remove another element.
func inArray(path string) bool {
	last := path[strings.LastIndexByte(path, '/')+1:]
	return last == "-" || last != "" && strings.Trim(last, "0123456789") == ""
}

// maxVersion is the limit up to which a double represents every integer.
const maxVersion = 1<<53 - 1

func (e Effects) checkVersion() error {
	v := e.Version
	if v == nil {
		return nil
	}

	switch {
	case e.twoVersions:
		return errors.New(
			"a Version of two documents. Only one can decide whether the message is stale: send two messages")
	case v.Value < 0 || v.Value > maxVersion:
		return fmt.Errorf("a Version.Value of %d. Use an integer from 0 to 2^53-1", v.Value)
	case !plainPointer(v.Path):
		return fmt.Errorf(
			"a Version.Path of %+q. Use a JSON pointer such as /version, with only letters, digits and underscores",
			textfmt.Clip(v.Path, maxReason))
	}

	for _, c := range e.Changes {
		if c.ID != v.Document {
			continue
		}
		if c.Kind == ChangeInsert || c.Kind == ChangeReplace || c.Kind == ChangeDelete && c.ETag != "" {
			return fmt.Errorf(
				"a Version of %+q whose %s is already conditional. Use Patch or Upsert, or remove the Version",
				v.Document, c.Kind)
		}
		if c.Kind == ChangeUpsert && c.ETag != "" {
			return fmt.Errorf("a Version of %+q whose upsert also has an ETag. Use only one of the two", v.Document)
		}

		if c.Kind == ChangeUpsert && !hasVersion(c.Content, *v) {
			return fmt.Errorf(
				"a Version of %+q whose content lacks the number %d at %s. Set it there, because later messages "+
					"are compared with it",
				v.Document, v.Value, v.Path)
		}
		if c.Kind == ChangePatch &&
			!slices.ContainsFunc(c.Operations, func(o PatchOperation) bool { return o.writes(v.Path) }) {
			return fmt.Errorf(
				"a Version of %+q whose patch does not write %s. Call SetVersion after adding the changes, because "+
					"later messages are compared with that value",
				v.Document, v.Path)
		}

		return nil
	}

	return fmt.Errorf("a Version.Document %+q that is not in Changes. Use the ID of a changed document",
		textfmt.Clip(v.Document, maxReason))
}

// writes reports whether an operation may write the member at a path.
func (o PatchOperation) writes(path string) bool {
	return o.Kind != PatchRemove && (o.Path == path || strings.HasPrefix(path, o.Path+"/"))
}

// hasVersion reports whether an upsert's content includes the version, as a number.
func hasVersion(content []byte, v Version) bool {
	raw, _ := fingerprint.Extract(content, v.Path)
	n, ok := fingerprint.WholeNumber(raw)
	return ok && n == strconv.FormatInt(v.Value, 10)
}

// plainPointer reports whether a pointer is safe to embed in a query.
func plainPointer(path string) bool {
	rest, ok := strings.CutPrefix(path, "/")
	for name := range strings.SplitSeq(rest, "/") {
		ok = ok && name != ""
		for i, c := range []byte(name) {
			letter := c == '_' || 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z'
			ok = ok && (letter || i > 0 && '0' <= c && c <= '9')
		}
	}
	return ok
}

// CheckDocuments validates documents against the rules common to all stores. [Pipeline] calls it
// before a commit, and a store may call it to guard against other callers.
func CheckDocuments(documents []Document) error {
	names := make(map[string]bool, len(documents))
	for i, d := range documents {
		switch {
		case i == 0 && d.Name != "":
			return fmt.Errorf("a first document with the name %+q. Leave its Name empty",
				textfmt.Clip(d.Name, maxReason))
		case i > 0 && d.Name == "":
			return fmt.Errorf("document %d without a name. Every document after the first needs one", i+1)
		case !utf8.ValidString(d.Name): // it would be stored under an altered name and never found
			return fmt.Errorf("a document with the name %+q, which is not valid UTF-8", textfmt.Clip(d.Name, maxReason))
		case names[d.Name]:
			return fmt.Errorf("two documents with the name %+q. Names must be unique within a message",
				textfmt.Clip(d.Name, maxReason))
		case d.Type == "":
			return fmt.Errorf("document %d without a type", i+1)
		case !looksLikeObject(d.Content):
			return fmt.Errorf("document %d (%s) with content that is not one JSON object",
				i+1, textfmt.Clip(d.Type, maxReason))
		case d.TTL < 0 || d.TTL%time.Second != 0:
			return fmt.Errorf("document %d (%s) with the TTL %v. Use a positive number of whole seconds",
				i+1, textfmt.Clip(d.Type, maxReason), d.TTL)
		}

		names[d.Name] = true
	}

	return nil
}

// looksLikeObject checks only that content is enclosed in braces. The store parses it in full.
func looksLikeObject(content []byte) bool {
	c := bytes.Trim(content, " \t\r\n")
	return len(c) >= 2 && c[0] == '{' && c[len(c)-1] == '}'
}
