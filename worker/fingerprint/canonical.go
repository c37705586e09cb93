package fingerprint

import (
	"bytes"
	"cmp"
	"slices"
	"strconv"
	"sync"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/orderworker/orderworker/worker/reason"
)

// maxBody keeps offsets into the canonical form within 31 bits. Service Bus messages are at most
// 100 MB.
const maxBody = 1 << 30

// canonicaliser validates a body and writes its canonical form in one recursive pass. Members are
// written in input order and sorted at the end of their object if necessary.
type canonicaliser struct {
	reader
	visit        func(at *selection, number []byte) // optional; called for each number
	validateOnly bool                               // validate only; discard the output

	out     []byte
	members []member // of all open objects, the innermost last
	names   []byte   // unescaped member names
	scratch []byte
	picks   []pick
	leaves  int // scalars and empty containers included in the hash

	inexact       bool   // a float64 would round one of the numbers
	duplicateName string // a duplicate member name, ending at offset duplicateEnd
	duplicateEnd  int
}

// canonicalisers reuses the buffers of canonicalisers.
var canonicalisers = sync.Pool{New: func() any { return new(canonicaliser) }}

// maxReusedBody keeps the buffers of large bodies out of the pool.
const maxReusedBody = 256 << 10

// newCanonicaliser returns a canonicaliser for body. Releasing it is optional.
func newCanonicaliser(body []byte) *canonicaliser {
	c, _ := canonicalisers.Get().(*canonicaliser) // the only type in the pool
	c.text = body
	return c
}

// release ends the use of c and of its output.
func (c *canonicaliser) release() {
	if len(c.text) <= maxReusedBody {
		*c = canonicaliser{
			reader:  reader{value: c.value[:0]},
			out:     c.out[:0],
			members: c.members[:0],
			names:   c.names[:0],
			scratch: c.scratch[:0],
		}
		canonicalisers.Put(c)
	}
}

// member locates a member of an open object: its name in names, and its encoding, including the
// leading comma, in out. An ignored member has an empty encoding.
type member struct{ name, nameEnd, start, end int32 }

// pick is a value that Only selects.
type pick struct {
	pointer string
	text    []byte
	leaves  int
}

// run validates the body and writes its canonical form. The slower search for a problem's position
// runs only after a failure.
func (c *canonicaliser) run(sel *selection, depth int) error {
	if len(c.text) > maxBody {
		return &Problem{Reason: reason.TooLarge, Offset: -1, Limit: maxBody, Cause: "the body is larger than the limit"}
	}

	if !c.validateOnly {
		c.out = slices.Grow(c.out, len(c.text)+len(c.text)/8+16)
	}

	depth = min(cmp.Or(depth, MaxDepth), MaxDepth)
	c.write(sel, depth, 0)
	c.peek()
	if !c.failed && c.pos == len(c.text) && c.duplicateEnd == 0 {
		return nil
	}

	if err := locateProblem(c.text, depth); err != nil {
		return err
	}

	return c.duplicate()
}

// runAndRemember is [canonicaliser.run] for a body that may be stored later, and adds it to
// [verified].
func (c *canonicaliser) runAndRemember(sel *selection, depth int) error {
	err := c.run(sel, depth)
	if err == nil && !c.inexact {
		verified.add(c.text, depth)
	}
	return err
}

// write writes the next value, allowing depth levels of nesting. If the value is ignored, the
// output is truncated to undo.
func (c *canonicaliser) write(at *selection, depth, undo int) {
	start, leaves := len(c.out), c.leaves
	switch first := c.peek(); first {
	case '{', '[':
		switch {
		case depth == 0:
			c.fail()
		case first == '{':
			c.object(at, depth-1)
		default:
			c.array(at, depth-1)
		}
	case '"':
		c.writeString(c.string())
		c.leaves++
	case 't', 'f', 'n':
		c.literal()
		c.leaves++
	default:
		c.number(at)
		c.leaves++
	}

	switch {
	case c.validateOnly:
		c.out = c.out[:undo]
	case at == nil:
	case at.ignored:
		c.out = c.out[:undo]
		c.leaves = leaves
	case at.picked:
		c.picks = append(c.picks, pick{at.pointer, slices.Clone(c.out[start:]), c.leaves - leaves})
	}
}

func (c *canonicaliser) writeString(value, quoted []byte) {
	switch {
	case c.validateOnly:
	case len(value) == len(quoted)-2: // no escapes, so copy it verbatim
		c.out = append(c.out, quoted...)
	default:
		c.out, _ = jsontext.AppendQuote(c.out, value)
	}
}

func (c *canonicaliser) literal() {
	word := c.word()
	if !isLiteral(word) {
		c.fail()
		return
	}
	c.out = append(c.out, word...)
}

func (c *canonicaliser) number(at *selection) {
	word := c.word()
	ok := isNumber(word)
	if ok {
		c.out, ok = appendNumber(c.out, word)
	}
	if !ok {
		c.fail()
		return
	}

	c.inexact = c.inexact || !survivesDouble(word)
	if c.visit != nil {
		c.visit(at, word)
	}
}

func (c *canonicaliser) array(at *selection, depth int) {
	c.out = append(c.out, '[')
	c.pos++
	i := 0
	for more := c.peek() != ']'; more; more = c.accept(',') {
		undo := len(c.out)
		if c.out[undo-1] != '[' {
			c.out = append(c.out, ',')
		}
		c.write(at.element(i), depth, undo)
		i++
	}

	if i == 0 {
		c.leaves++
	}

	c.out = append(c.out, ']')
	c.expect(']')
}

func (c *canonicaliser) object(at *selection, depth int) {
	c.out = append(c.out, '{')
	c.pos++
	start, first, names, sorted := len(c.out), len(c.members), len(c.names), true
	for more := c.peek() != '}'; more; more = c.accept(',') {
		m := member{name: int32(len(c.names)), start: int32(len(c.out))}
		name, quoted := c.string()
		c.names = append(c.names, name...)
		m.nameEnd = int32(len(c.names))
		if last := len(c.members) - 1; sorted && last >= first {
			sorted = c.compareNames(c.members[last], m) < 0
		}
		if c.out[m.start-1] != '{' {
			c.out = append(c.out, ',')
		}

		c.writeString(name, quoted)
		c.out = append(c.out, ':')
		c.expect(':')
		c.write(at.member(c.names[m.name:]), depth, int(m.start))
		m.end = int32(len(c.out))
		if len(c.members) == cap(c.members) {
			c.members = append(
				make([]member, 0, 2*len(c.members)+1),
				c.members...) // grows faster than append, which avoids copies
		}

		c.members = append(c.members, m)
	}

	if len(c.members) == first {
		c.leaves++
	}
	if !sorted {
		c.sort(start, c.members[first:])
	}

	c.members, c.names = c.members[:first], c.names[:names]
	c.out = append(c.out, '}')
	c.expect('}')
}

func (c *canonicaliser) compareNames(a, b member) int {
	x, y := c.names[a.name:a.nameEnd], c.names[b.name:b.nameEnd]
	if len(x) > 0 && len(y) > 0 && x[0] != y[0] { // saves a call for most names
		return int(x[0]) - int(y[0])
	}
	return bytes.Compare(x, y)
}

// sort sorts the members of the object at offset start by name.
func (c *canonicaliser) sort(start int, own []member) {
	slices.SortFunc(own, c.compareNames)
	c.scratch = append(c.scratch[:0], c.out[start:]...)
	c.out = c.out[:start]
	for i, m := range own {
		if i > 0 && c.compareNames(own[i-1], m) == 0 {
			c.duplicateName, c.duplicateEnd = string(c.names[m.name:m.nameEnd]), c.pos
		}

		text := c.scratch[int(m.start)-start : int(m.end)-start]
		if len(text) == 0 {
			continue
		}
		if text[0] == ',' {
			text = text[1:]
		}

		if len(c.out) > start {
			c.out = append(c.out, ',')
		}
		c.out = append(c.out, text...)
	}
}

// duplicate returns the problem for a duplicate member name.
func (c *canonicaliser) duplicate() *Problem {
	dec := jsontext.NewDecoder(bytes.NewBuffer(c.text), jsontext.AllowDuplicateNames(true))
	for err := error(nil); err == nil && dec.InputOffset() < int64(c.duplicateEnd); {
		_, err = dec.ReadToken()
	}
	path := dec.StackPointer().Parent().AppendToken(c.duplicateName)
	return &Problem{
		Reason: reason.DuplicateName,
		Offset: int64(c.duplicateEnd),
		Path:   truncatePath(path),
		Cause:  "duplicate member name",
	}
}

// overflowMagnitude is the number of integer digits at which a number may overflow a float64. The
// largest float64 has 309.
const overflowMagnitude = 309

// maxExponent is the largest supported decimal exponent.
const maxExponent = 1e17

// appendNumber appends the canonical form of a JSON number. It returns false if the number
// overflows a float64 or exceeds maxExponent. Numbers that a float64 would round are written
// exactly.
func appendNumber(dst, raw []byte) ([]byte, bool) {
	start := len(dst)
	text := raw
	if text[0] == '-' {
		dst, text = append(dst, '-'), text[1:]
	}

	exponent := int64(0)
	var err error
	mantissa := text
	if i := indexExponent(text); i >= 0 {
		mantissa = text[:i]
		exponent, err = strconv.ParseInt(string(text[i+1:]), 10, 64)
	}

	whole, fraction, _ := bytes.Cut(mantissa, []byte{'.'})
	digits := len(dst)
	dst = append(append(dst, whole...), fraction...)
	dst = append(dst[:digits], bytes.TrimLeft(dst[digits:], "0")...)
	if len(dst) == digits {
		return append(dst[:start], '0'), true
	}
	if err != nil || exponent >= maxExponent || exponent <= -maxExponent {
		return dst[:start], false
	}

	exponent -= int64(len(fraction))
	if magnitude := int64(len(dst)-digits) + exponent; magnitude >= overflowMagnitude {
		if _, err := strconv.ParseFloat(string(raw), 64); magnitude > overflowMagnitude || err != nil {
			return dst[:start], false
		}
	}

	for dst[len(dst)-1] == '0' {
		dst, exponent = dst[:len(dst)-1], exponent+1
	}

	if exponent != 0 {
		dst = strconv.AppendInt(append(dst, 'e'), exponent, 10)
	}

	return dst, true
}
