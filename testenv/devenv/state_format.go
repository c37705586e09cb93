package devenv

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/orderworker/orderworker/testenv"
)

const (
	stateFormat = "orderworker-devenv-state"
	// stateVersion must rise when an older devenv would misread a checkpoint, or drop a part of it.
	stateVersion = 1
	// maxState bounds the file, which is read and written as a whole.
	maxState = 256 << 20
)

var errStateTooLarge = fmt.Errorf("the state exceeds the limit of %d MiB", maxState>>20)

// A checkpoint is the content of a state file.
type checkpoint struct {
	Format     string          `json:"format"`
	Version    int             `json:"version"`
	Checksum   string          `json:"sha256"`
	ServiceBus json.RawMessage `json:"serviceBus"`
	Cosmos     json.RawMessage `json:"cosmos"`
}

// takeCheckpoint captures both emulators at one instant. No order of separate checkpoints is safe: an
// older store lacks the commit of a completed message, and an older broker lacks the messages of a
// deleted outbox.
func takeCheckpoint(env *testenv.Env) (s checkpoint, err error) {
	var account json.Marshaler
	broker := env.Broker.Checkpoint(func() { account = env.Account.Checkpoint() })

	s = checkpoint{Format: stateFormat, Version: stateVersion}
	if s.ServiceBus, err = broker.MarshalJSON(); err != nil {
		return s, err
	}
	if s.Cosmos, err = account.MarshalJSON(); err != nil {
		return s, err
	}

	s.Checksum = checksum(s.ServiceBus, s.Cosmos)
	return s, nil
}

func checksum(parts ...[]byte) string {
	h := sha256.New()
	for _, part := range parts {
		h.Write(part)
	}
	return hex.EncodeToString(h.Sum(nil))
}

// encode returns the text of the file. It refuses one that could not be read again.
func (s checkpoint) encode() ([]byte, error) {
	text := fmt.Appendf(nil, "{\"format\":%q,\"version\":%d,\"sha256\":%q,\n\"serviceBus\":%s,\n\"cosmos\":%s}\n",
		s.Format, s.Version, s.Checksum, s.ServiceBus, s.Cosmos)
	if len(text) > maxState {
		return nil, errStateTooLarge
	}
	return text, nil
}

// decodeCheckpoint checks a state file. It tolerates a byte order mark and other white space.
func decodeCheckpoint(text []byte) (s checkpoint, err error) {
	text = bytes.TrimPrefix(text, []byte("\xef\xbb\xbf"))
	err = json.Unmarshal(text, &s)

	// A file that does not parse can still be recognised by its beginning.
	ours := s.Format == stateFormat || bytes.Contains(text[:min(len(text), 100)], []byte(stateFormat))
	switch {
	case !ours:
		return s, errors.New("not a state file of devenv, which is JSON in UTF-8")
	case s.Version > stateVersion:
		return s, fmt.Errorf("a newer devenv wrote it in format %d, and this one reads up to %d; upgrade devenv",
			s.Version, stateVersion)
	case err != nil:
		return s, fmt.Errorf("the file is damaged: %w", err)
	case s.Format != stateFormat || s.Version < 1:
		return s, errors.New("the file is damaged: it has no valid format and version")
	}

	var broker, account bytes.Buffer
	err = errors.Join(json.Compact(&broker, s.ServiceBus), json.Compact(&account, s.Cosmos))
	if err != nil || checksum(broker.Bytes(), account.Bytes()) != s.Checksum {
		return s, errors.New("the file is damaged or was edited: its checksum does not match")
	}
	return s, nil
}
