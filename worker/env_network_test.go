package worker_test

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
)

// slowClient returns clients over a network that delays every byte by d.
func (e *env) slowClient(d time.Duration) func() (*azservicebus.Client, error) {
	return (&gate{e: e, delay: d}).client
}

// forwardBytes copies between connections with a latency of d. When either fails, it closes both.
func forwardBytes(from, to net.Conn, d time.Duration) {
	type chunk struct {
		at    time.Time
		bytes []byte
	}

	chunks := make(chan chunk, 10_000)
	go func() {
		for p := range chunks {
			time.Sleep(time.Until(p.at))
			if _, err := to.Write(p.bytes); err != nil {
				break
			}
		}

		_ = from.Close()
		_ = to.Close()
	}()
	defer close(chunks)

	for {
		b := make([]byte, 64<<10)
		n, err := from.Read(b)
		if err != nil {
			return
		}
		chunks <- chunk{time.Now().Add(d), b[:n]}
	}
}

// throttledNetwork limits the combined download bandwidth of its connections.
type throttledNetwork struct {
	e     *env
	rate  int           // bytes per second
	delay time.Duration // of every byte towards the broker

	mu   sync.Mutex
	free time.Time // when the queued bytes will have been transferred
}

// transfer blocks for the time that n more bytes take.
func (network *throttledNetwork) transfer(n int) {
	network.mu.Lock()
	if now := time.Now(); network.free.Before(now) {
		network.free = now
	}

	network.free = network.free.Add(time.Duration(n) * time.Second / time.Duration(network.rate))
	until := network.free
	network.mu.Unlock()
	time.Sleep(time.Until(until))
}

func (network *throttledNetwork) setRate(rate int) {
	network.mu.Lock()
	defer network.mu.Unlock()
	network.rate = rate
}

func (network *throttledNetwork) client() (*azservicebus.Client, error) {
	return azservicebus.NewClientFromConnectionString(network.e.broker.ConnectionString("embedded.example"),
		&azservicebus.ClientOptions{
			NewWebSocketConn: func(ctx context.Context, _ azservicebus.NewWebSocketConnArgs) (net.Conn, error) {
				conn, err := network.e.broker.Dial(ctx)
				if err != nil {
					return nil, err
				}

				near, far := net.Pipe()
				go forwardBytes(far, conn, network.delay)
				go network.forwardBytes(conn, far)
				return near, nil
			},
		})
}

func (network *throttledNetwork) forwardBytes(from, to net.Conn) {
	defer func() {
		_ = from.Close()
		_ = to.Close()
	}()

	b := make([]byte, 16<<10)
	for {
		n, err := from.Read(b)
		if err != nil {
			return
		}

		network.transfer(n)
		if _, err := to.Write(b[:n]); err != nil {
			return
		}
	}
}
