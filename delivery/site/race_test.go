package site

import (
	"context"
	"net"
	"net/netip"
	"os"
	"testing"
	"time"

	"quorumta/delivery/route"
	"quorumta/queue/event"
)

// A dialer sets the context's deadline on its socket, which can expire just before the context does.
func TestSocketDeadlineCountsAsConnectTimeout(t *testing.T) {
	dial := func(ctx context.Context, _ netip.AddrPort) (net.Conn, error) {
		deadline, _ := ctx.Deadline()
		for time.Now().Before(deadline) { // a sleep would let the context's timer run first
			continue
		}
		return nil, &net.OpError{Op: "dial", Err: os.ErrDeadlineExceeded}
	}
	set := New(Options{Dial: dial, ConnectTimeout: time.Millisecond})
	for range 20 {
		_, failure := set.Site(target(route.TLSOff, host("a", "192.0.2.1", 0)), Origin{}).Connect(t.Context(), nil)
		if failure == nil || failure.Kind != event.ErrorConnectTimeout {
			t.Fatalf("Connect() = %+v, want a connect timeout", failure)
		}
	}
}
