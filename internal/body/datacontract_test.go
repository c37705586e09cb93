package body_test

import (
	"encoding/binary"
	"strings"
	"testing"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/body"
	"github.com/orderworker/orderworker/worker/reason"
)

const (
	instanceNamespace = "\x09\x01i\x29http://www.w3.org/2001/XMLSchema-instance"
	// contract is an Order object, up to its members.
	contract = "@\x05Order\x08\x2chttp://schemas.datacontract.org/2004/07/Shop" + instanceNamespace
)

func utf16LE(text string) string {
	var b []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		b = binary.LittleEndian.AppendUint16(b, unit)
	}
	return string(b)
}

func record16(kind byte, text string) string {
	return string(binary.LittleEndian.AppendUint16([]byte{kind}, uint16(len(text)))) + text
}

func TestDecode_UnwrapsUTF16Records(t *testing.T) {
	const text = `{"note":"不在の場合は玄関の前に置いてください😀` + "\ufffd" + `"}`
	long := strings.Repeat("สวัสดี", 6000)
	wide, pair := utf16LE(text), utf16LE("😀")

	for name, c := range map[string]struct {
		records []string
		want    string
	}{
		"8 bits":                {[]string{record8(0xb7, wide)}, text},
		"8 bits, separate end":  {[]string{record8(0xb6, wide), "\x01"}, text},
		"16 bits":               {[]string{record16(0xb9, utf16LE(long[:1800]))}, long[:1800]},
		"16 bits, separate end": {[]string{record16(0xb8, wide), "\x01"}, text},
		"32 bits":               {[]string{record32(0xbb, utf16LE(long))}, long},
		"32 bits, separate end": {[]string{record32(0xba, wide), "\x01"}, text},
		"mixed with UTF-8":      {[]string{record8(0x98, "é"), record8(0xb6, wide), "\x81"}, "é" + text + "0"},
		"split pair":            {[]string{record8(0xb6, pair[:2]), "\xa8", record16(0xb9, pair[2:])}, "😀"},
		"byte order mark":       {[]string{record8(0xb7, utf16LE("\ufeff")+wide)}, text},
	} {
		got, refusal := body.Decode(data(envelope("string", c.records...)), body.Options{})
		require.Nil(t, refusal, name)
		require.Equal(t, c.want, string(got.Bytes), name)
	}

	// The limit applies to the UTF-8 text, which is longer here.
	m := data(envelope("string", record32(0xbb, utf16LE(long))))
	_, refusal := body.Decode(m, body.Options{MaxBytes: len(long) - 1})
	require.Equal(t, reason.TooLarge, refusal.Reason)
}

func TestDecode_RejectsDamagedUTF16Records(t *testing.T) {
	high, low := utf16LE("😀")[:2], utf16LE("😀")[2:]

	for name, content := range map[string]string{
		"odd length":      envelope("string", record8(0xb7, "a\x00b")),
		"high at the end": envelope("string", record8(0xb6, high), "\x01"),
		"high, then text": envelope("string", record8(0xb7, high+"a\x00")),
		"low alone":       envelope("string", record8(0xb7, low)),
		"reversed":        envelope("string", record8(0xb7, low+high)),
		"around UTF-8":    envelope("string", record8(0xb6, high), record8(0x98, "a"), record8(0xb7, low)),
		"truncated":       envelope("string", "\xbb\xfe\xff\xff\xffa\x00"),
		"in a byte array": envelope("base64Binary", record8(0xb7, "a\x00")),
	} {
		_, refusal := body.Decode(data(content), body.Options{})
		require.NotNil(t, refusal, name)
		require.Equal(t, reason.DataContractBody, refusal.Reason, name)
	}
}

func TestDecode_NamesBinaryXML(t *testing.T) {
	object := contract + "@\x03Sku\x99\x05chair\x01"

	for name, content := range map[string]string{
		"object":          object,
		"valid UTF-8":     contract + "\x01",
		"no namespace":    "@\x05Order" + instanceNamespace + "\x01",
		"derived type":    "@\x05Order\x2e\x04type\x98\x04Rush" + instanceNamespace + "\x01",
		"any type":        "w\x07anyType\x2e\x04type\x98\x05a:int" + instanceNamespace + "\x89\x07",
		"in a byte array": envelope("base64Binary", record8(0x9f, object)),
		"number":          envelope("int", "\x89\x07"),
	} {
		_, refusal := body.Decode(data(content), body.Options{})
		require.NotNil(t, refusal, name)
		require.Equal(t, reason.DataContractBody, refusal.Reason, name)
		require.Contains(t, refusal.Detail, ".NET binary XML", name)
	}

	got, refusal := body.Decode(data(object), body.Options{Binary: true})
	require.Nil(t, refusal)
	require.Equal(t, object, string(got.Bytes))
}

func FuzzDecode_UTF16Chunks(f *testing.F) {
	f.Add("a😀不", uint(2))
	f.Fuzz(func(t *testing.T, text string, cut uint) {
		if text == "" || !utf8.ValidString(text) {
			t.Skip()
		}

		wide := utf16LE(text)
		at := 2 * (cut % uint(len(wide)/2+1))
		m := data(envelope("string", record32(0xba, wide[:at]), record32(0xbb, wide[at:])))

		got, refusal := body.Decode(m, body.Options{Binary: true, MaxBytes: len(text)})
		require.Nil(t, refusal)
		require.Equal(t, text, string(got.Bytes))
	})
}
