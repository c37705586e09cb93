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

// reader tokenises JSON that is already validated, so it has no error paths.
type reader struct {
	text  []byte
	pos   int
	value []byte // buffer for the last string with escapes
}

// next advances to the next token and returns its first byte, skipping commas and colons.
func (r *reader) next() byte {
	for {
		switch c := r.text[r.pos]; c {
		case ' ', '\t', '\r', '\n', ',', ':':
			r.pos++
		default:
			return c
		}
	}
}

// string reads and unescapes a string. The result is valid until the next call.
func (r *reader) string() []byte {
	start := r.pos
	r.pos += 1 + bytes.IndexByte(r.text[start+1:], '"')
	if bytes.IndexByte(r.text[start:r.pos], '\\') < 0 { // fast path: no escapes
		r.pos++
		return r.text[start+1 : r.pos-1]
	}

	for r.pos = start + 1; r.text[r.pos] != '"'; r.pos++ {
		if r.text[r.pos] == '\\' {
			r.pos++
		}
	}

	r.pos++
	r.value, _ = jsontext.AppendUnquote(r.value[:0], r.text[start:r.pos])
	return r.value
}

// word reads a number, true, false or null.
func (r *reader) word() []byte {
	start := r.pos
	for r.pos < len(r.text) && r.text[r.pos] > ' ' && r.text[r.pos] != ',' && r.text[r.pos] != ']' &&
		r.text[r.pos] != '}' {
		r.pos++
	}
	return r.text[start:r.pos]
}

// skip reads a whole value.
func (r *reader) skip() []byte {
	r.next()
	start := r.pos
	for depth := 0; ; {
		switch r.next() {
		case '{', '[':
			depth++
			r.pos++
		case '}', ']':
			depth--
			r.pos++
		case '"':
			r.string()
		default:
			r.word()
		}

		if depth == 0 {
			return r.text[start:r.pos]
		}
	}
}

// canonicaliser recursively writes the canonical form of a valid body. Members are written in input
// order and sorted at the end of their object if necessary.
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

	overLimit     bool   // nesting is too deep, or a number is out of range
	duplicateName string // a duplicate member name, ending at offset duplicateEnd
	duplicateEnd  int
}

// canonicalisers reuses the buffers of canonicalisers, which every message needs twice.
var canonicalisers = sync.Pool{New: func() any { return new(canonicaliser) }}

// maxReusedBody keeps the buffers of large bodies out of the pool.
const maxReusedBody = 16 << 10

// newCanonicaliser returns a canonicaliser for body. Releasing it is optional.
func newCanonicaliser(body []byte) *canonicaliser {
	c, _ := canonicalisers.Get().(*canonicaliser) // the only type in the pool
	c.text = body
	return c
}

// release ends the use of c and of its output.
func (c *canonicaliser) release() {
	if len(c.text) <= maxReusedBody {
		*c = canonicaliser{out: c.out[:0], members: c.members[:0], names: c.names[:0], scratch: c.scratch[:0]}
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

	depth = min(cmp.Or(depth, MaxDepth), MaxDepth)
	if jsontext.Value(c.text).IsValid(jsontext.AllowDuplicateNames(true)) {
		if !c.validateOnly {
			c.out = slices.Grow(c.out, len(c.text)+len(c.text)/8+16)
		}
		c.write(sel, depth, 0)
		if !c.overLimit && c.duplicateEnd == 0 {
			return nil
		}
	}

	if err := locateProblem(c.text, depth); err != nil {
		return err
	}

	return c.duplicate()
}

// write writes the next value, allowing depth levels of nesting. If the value is ignored, the
// output is truncated to undo.
func (c *canonicaliser) write(at *selection, depth, undo int) {
	start, leaves := len(c.out), c.leaves
	switch first := c.next(); first {
	case '{', '[':
		switch {
		case depth == 0:
			c.overLimit = true
			c.skip()
		case first == '{':
			c.object(at, depth-1)
		default:
			c.array(at, depth-1)
		}
	case '"':
		from := c.pos
		switch value := c.string(); {
		case c.validateOnly:
		case len(value) == c.pos-from-2: // no escapes, so copy it verbatim
			c.out = append(c.out, c.text[from:c.pos]...)
		default:
			c.out, _ = jsontext.AppendQuote(c.out, value)
		}
		c.leaves++
	case 't', 'f', 'n':
		c.out = append(c.out, c.word()...)
		c.leaves++
	default:
		raw := c.word()
		if c.visit != nil {
			c.visit(at, raw)
		}
		out, ok := appendNumber(c.out, raw)
		c.out, c.overLimit = out, c.overLimit || !ok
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

func (c *canonicaliser) array(at *selection, depth int) {
	c.out = append(c.out, '[')
	c.pos++
	i := 0
	for ; c.next() != ']'; i++ {
		undo := len(c.out)
		if c.out[undo-1] != '[' {
			c.out = append(c.out, ',')
		}
		c.write(at.element(i), depth, undo)
	}

	if i == 0 {
		c.leaves++
	}

	c.out = append(c.out, ']')
	c.pos++
}

func (c *canonicaliser) object(at *selection, depth int) {
	c.out = append(c.out, '{')
	c.pos++
	start, first, names, sorted := len(c.out), len(c.members), len(c.names), true
	for c.next() != '}' {
		m := member{name: int32(len(c.names)), start: int32(len(c.out))}
		value := c.string()
		c.names = append(c.names, value...)
		m.nameEnd = int32(len(c.names))
		if last := len(c.members) - 1; last >= first && c.compareNames(c.members[last], m) >= 0 {
			sorted = false
		}
		if c.out[m.start-1] != '{' {
			c.out = append(c.out, ',')
		}

		c.out, _ = jsontext.AppendQuote(c.out, value)
		c.out = append(c.out, ':')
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
	c.pos++
}

func (c *canonicaliser) compareNames(a, b member) int {
	return bytes.Compare(c.names[a.name:a.nameEnd], c.names[b.name:b.nameEnd])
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
		text := bytes.TrimPrefix(c.scratch[int(m.start)-start:int(m.end)-start], []byte{','})
		if len(text) > 0 && len(c.out) > start {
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
	if i := bytes.IndexAny(text, "eE"); i >= 0 {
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
