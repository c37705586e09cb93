package body_test

import (
	"strconv"
	"strings"
	"testing"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/assert"

	"github.com/orderworker/orderworker/internal/body"
)

func TestConfirmsID_NeedsTheSameGUID(t *testing.T) {
	const guid = "3f2504e0-4f89-41d3-9a0c-0305e82c3301"
	const wrapped = `{"messageId":"` + guid + `","message":{}}`

	for name, c := range map[string]struct {
		message *azservicebus.ReceivedMessage
		want    bool
	}{
		"envelope":       {data(wrapped), true},
		"upper case":     {data(`{"messageId":"` + strings.ToUpper(guid) + `"}`), true},
		"compressed":     {withProperty(data(gzipped(t, wrapped)), "Content-Encoding", "gzip"), true},
		"encoded twice":  {data(strconv.Quote(wrapped)), true},
		"raw JSON":       {withProperty(data("{}"), "MessageId", guid), true},
		"another GUID":   {data(strings.Replace(wrapped, "3f", "4f", 1)), false},
		"another header": {withProperty(data("{}"), "MessageId", "7"), false},
		"nested":         {data(`{"message":` + wrapped + `}`), false},
		"not a string":   {data(`{"messageId":null}`), false},
		"no body":        {data(), false},
	} {
		c.message.MessageID = strings.ReplaceAll(guid, "-", "")
		assert.Equal(t, c.want, body.ConfirmsID(c.message), name)
	}
}
