package consumer

import (
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/stretchr/testify/require"
)

func TestExpiresAt_ReadsLongTimesToLive(t *testing.T) {
	enqueued := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	nextYear := enqueued.AddDate(1, 0, 0)

	for _, tt := range []struct {
		name     string
		header   time.Duration
		absolute *time.Time
		want     time.Time
	}{
		{name: "none"},
		{name: "the header counts", header: time.Hour, absolute: &nextYear, want: enqueued.Add(time.Hour)},
		{name: "too long for the header", header: maxHeaderTTL, absolute: &nextYear, want: nextYear},
		{name: "and not stated elsewhere", header: maxHeaderTTL},
		{name: "or left from an earlier copy", header: maxHeaderTTL, absolute: &enqueued},
	} {
		t.Run(tt.name, func(t *testing.T) {
			require.Equal(t, tt.want, expiresAt(&azservicebus.ReceivedMessage{
				TimeToLive: &tt.header,
				ExpiresAt:  new(enqueued.Add(tt.header)),
				RawAMQPMessage: &azservicebus.AMQPAnnotatedMessage{
					Properties: &azservicebus.AMQPAnnotatedMessageProperties{AbsoluteExpiryTime: tt.absolute},
				},
			}))
		})
	}
}
