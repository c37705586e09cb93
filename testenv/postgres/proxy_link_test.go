package postgres

import (
	"context"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestLink_OverlapsDelaysOfPipelinedWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const latency, gap, count = time.Second, time.Millisecond, 10
		client, clientSide := net.Pipe()
		server, serverSide := net.Pipe()
		ctx, cut := context.WithCancel(t.Context())

		l := &link{proxy: &Proxy{}, client: clientSide, server: serverSide, cut: cut}
		l.proxy.SetLatency(latency)
		writes := make(chan delayedWrite, maxInTransit)
		go l.receive(ctx, writes)
		go l.forward(ctx, writes)

		start := time.Now()
		const startup = "\x00\x00\x00\x08\x00\x03\x00\x00"
		io.WriteString(client, startup)
		for range count {
			time.Sleep(gap)
			io.WriteString(client, syncMessage)
		}
		client.Close()

		_, err := io.ReadFull(server, make([]byte, len(startup)+count*len(syncMessage)))
		require.NoError(t, err)
		require.Equal(t, latency+count*gap, time.Since(start))
	})
}
