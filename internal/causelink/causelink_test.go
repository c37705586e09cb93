package causelink_test

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/causelink"
	"github.com/orderworker/orderworker/worker/identity"
)

func message(properties map[string]any) *azservicebus.AMQPAnnotatedMessage {
	return &azservicebus.AMQPAnnotatedMessage{
		Properties:            &azservicebus.AMQPAnnotatedMessageProperties{MessageID: "m"},
		ApplicationProperties: properties,
	}
}

func TestAttach_NamesLocationForOneMessageID(t *testing.T) {
	t.Parallel()

	for _, at := range [][2]string{
		{"1042", ""},
		{"~event.request:web.7f3c", `["a b",42]`},
		{identity.Text(strings.Repeat("é", 300)).DocumentID(), "Zürich"},
	} {
		original := message(map[string]any{"own": 1})
		linked := causelink.Attach(original, at[0], at[1])
		require.Len(t, original.ApplicationProperties, 1)

		id, partition := causelink.Read("m", linked.ApplicationProperties)
		require.Equal(t, at, [2]string{id, partition})

		id, _ = causelink.Read("another", linked.ApplicationProperties)
		require.Empty(t, id)
	}
}

func TestAttach_RemovesEarlierCauseIfLocationIsTooLong(t *testing.T) {
	t.Parallel()

	linked := causelink.Attach(message(nil), "1", "")
	linked = causelink.Attach(linked, "2", strings.Repeat("p", causelink.MaxBytes))
	require.Empty(t, linked.ApplicationProperties)
}

func FuzzRead(f *testing.F) {
	valid := causelink.Attach(message(nil), "1", "").ApplicationProperties[causelink.Property].(string)
	for _, rest := range []string{"", " p", "/../x", "~part.outbox", " \x00", " \xff", " " + strings.Repeat("p", 600)} {
		f.Add(valid + rest)
	}

	f.Fuzz(func(t *testing.T, value string) {
		id, partition := causelink.Read("m", map[string]any{causelink.Property: value})
		require.Less(t, len(id+partition), causelink.MaxBytes)
		require.True(t, utf8.ValidString(partition))
		require.NotContains(t, partition, "\x00")
		require.NotContains(t, id, "/")
		require.False(t, identity.Reserved(id))
	})
}
