package identity

import (
	"errors"
	"fmt"
	"net/url"
	"strings"
)

// ParsePartDocumentID is the inverse of [PartDocumentID]. It returns [ErrDigest] for an id that was
// shortened to a digest, and [ErrNotKeyID] for any string that PartDocumentID cannot produce.
func ParsePartDocumentID(id string) (documentID, part string, err error) {
	if digits, ok := strings.CutPrefix(id, tagPartDigest); ok && isDigest(digits) {
		return "", "", ErrDigest
	}

	documentID, name, found := strings.Cut(id, tagPart)
	if !found {
		return "", "", fmt.Errorf("%w: it names no part", ErrNotKeyID)
	}
	if part, err = unescape(name); err != nil {
		return "", "", fmt.Errorf("%w: the part: %w", ErrNotKeyID, err)
	}
	if _, err := ParseDocumentID(documentID); err != nil && !errors.Is(err, ErrDigest) {
		return "", "", err
	}

	if want := PartDocumentID(documentID, part); want != id {
		return "", "", fmt.Errorf("%w: part %q of %q has the id %q", ErrNotKeyID, part, documentID, want)
	}

	return documentID, part, nil
}

// ErrDigest is returned by [ParseDocumentID] for an id that was shortened to a digest: the key
// cannot be computed from it, and is stored in the document.
var ErrDigest = errors.New("identity: the id is a digest; its key is stored in the document")

// ErrNotKeyID is returned by [ParseDocumentID] for a string that is not the document id of any key,
// such as the id of a message's additional document.
var ErrNotKeyID = errors.New("identity: not the document id of a key")

// ParseDocumentID returns the key whose document id is id. It accepts exactly the results of
// [Key.DocumentID].
func ParseDocumentID(id string) (Key, error) {
	if hexDigits, ok := strings.CutPrefix(id, tagDigest); ok {
		if isDigest(hexDigits) {
			return Key{}, ErrDigest
		}
		return Key{}, fmt.Errorf("%w: a digest has 64 lower-case hexadecimal digits", ErrNotKeyID)
	}

	k, err := parseID(id)
	if err != nil {
		return Key{}, fmt.Errorf("%w: %w", ErrNotKeyID, err)
	}

	// Reject non-canonical spellings, such as an escaped letter or an unnecessary ~odd tag.
	if k.DocumentID() != id {
		return Key{}, fmt.Errorf("%w: the key %s has the id %q", ErrNotKeyID, k, k.DocumentID())
	}

	return k, nil
}

func isDigest(s string) bool { return len(s) == 64 && strings.Trim(s, "0123456789abcdef") == "" }

func parseID(id string) (Key, error) {
	if odd, ok := strings.CutPrefix(id, tagOdd); ok {
		f, err := fields(odd, 4)
		if err != nil {
			return Key{}, err
		}
		return Key{Consumer: f[0], Kind: Kind(f[1]), Source: f[2], Value: f[3]}, nil
	}

	consumer := ""
	if rest, ok := strings.CutPrefix(id, tagConsumer); ok {
		name, tail, ok := strings.Cut(rest, ".")
		if !ok {
			return Key{}, errors.New("missing dot after the consumer")
		}
		var err error
		if consumer, err = unescape(name); err != nil {
			return Key{}, err
		}
		id = tail
	}

	k, err := parseRest(id)
	k.Consumer = consumer
	return k, err
}

func parseRest(id string) (Key, error) {
	if event, ok := strings.CutPrefix(id, tagEvent); ok {
		f, err := fields(event, 2)
		if err != nil {
			return Key{}, err
		}
		return Key{Kind: CloudEvent, Source: f[0], Value: f[1]}, nil
	}

	kind, value := String, id
	for _, typed := range []Kind{Ulong, UUID, Binary, Number} {
		if rest, ok := strings.CutPrefix(id, "~"+string(typed)+"."); ok {
			kind, value = typed, rest
		}
	}

	value, err := unescape(value)
	return Key{Kind: kind, Value: value}, err
}

// fields splits at the first n-1 dots, since only the last field may contain dots.
func fields(s string, n int) ([]string, error) {
	parts := strings.SplitN(s, ".", n)
	if len(parts) != n {
		return nil, fmt.Errorf("expected %d fields, found %d", n, len(parts))
	}
	for i, p := range parts {
		var err error
		if parts[i], err = unescape(p); err != nil {
			return nil, err
		}
	}
	return parts, nil
}

// unescape accepts more than escape produces, so callers re-encode and compare.
func unescape(s string) (string, error) { return url.PathUnescape(strings.ReplaceAll(s, "~", "%")) }
