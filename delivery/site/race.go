package site

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"go.opentelemetry.io/otel/codes"

	"quorumta/delivery/route"
	"quorumta/internal/tracing"
	"quorumta/telemetry/transcript"
)

func dialTCP(ctx context.Context, addr netip.AddrPort) (net.Conn, error) {
	var d net.Dialer
	return d.DialContext(ctx, "tcp", addr.String())
}

// errTimedOut means that the connect timeout for an address expired.
var errTimedOut = errors.New("timed out")

// dial connects to one address within the connect timeout.
func (c *connector) dial(ctx context.Context, h route.Host) (net.Conn, error) {
	egressSettings := c.target.Egress
	limit := c.set.o.ConnectTimeout
	addr := netip.AddrPortFrom(h.Addr, h.Port)
	if egressSettings != nil {
		limit = cmp.Or(egressSettings.ConnectTimeout, limit)
	}
	if c.probe {
		limit = min(limit, probeConnectTimeout)
	}
	if c.usesShortTimeouts() {
		limit = min(limit, shortConnectTimeout)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("connect to %s %w", addr, errTimedOut))
	defer cancel()
	nc, err := egressSettings.Dial(ctx, addr, c.set.o.Dial)
	if deadline, _ := ctx.Deadline(); err != nil && !time.Now().Before(deadline) {
		<-ctx.Done() // the socket's deadline can expire just before the context's
	}
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	if err != nil && !errors.Is(err, context.Canceled) {
		c.openTranscript(h).Add(transcript.Note, "cannot connect: "+err.Error())
	}
	return nc, err
}

// openTranscript returns the transcript of a new connection to h.
func (c *connector) openTranscript(h route.Host) *transcript.Session {
	return c.set.o.Transcripts.Open(transcript.Peer{Host: h.Name, Alias: h.Alias, Addr: netip.AddrPortFrom(h.Addr, h.Port)})
}

// dialResult is the result of dialing one address in a race.
type dialResult struct {
	i   int
	nc  net.Conn
	err error
}

// dialRace dials the addresses of one host with staggered starts, alternating families and starting with IPv6
// (RFC 8305). It returns the first connection and the index of its address, or the first error. All dials have
// finished when it returns.
func (c *connector) dialRace(ctx context.Context, hosts []route.Host) (net.Conn, int, error) {
	ctx, span := tracing.Start(ctx, "connect")
	span.SetAttributes(hostAttribute(hosts[0]))
	defer span.End()
	dialCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	order := interleave(hosts)
	results := make(chan dialResult, len(order))
	started := 0
	ended := 0
	start := func() {
		i := order[started]
		started++
		go func() {
			nc, err := c.dial(dialCtx, hosts[i])
			results <- dialResult{i, nc, err}
		}()
	}
	start()
	stagger := time.NewTicker(c.set.o.DialStagger)
	defer stagger.Stop()
	var first error
	for ended < len(order) {
		select {
		case <-stagger.C:
			if started < len(order) {
				start()
			}
		case r := <-results:
			ended++
			if r.err == nil {
				cancel()
				closeLosers(results, started-ended)
				return r.nc, r.i, nil
			}
			if first == nil {
				first = r.err
			}
			if started < len(order) {
				start()
			}
		}
	}
	span.SetStatus(codes.Error, first.Error())
	return nil, 0, first
}

// closeLosers waits for the n remaining dials of a race and closes any that succeeded.
func closeLosers(results <-chan dialResult, n int) {
	for range n {
		if r := <-results; r.nc != nil {
			_ = r.nc.Close()
		}
	}
}

// interleave returns the indices of hosts with the address families alternating, IPv6 first.
func interleave(hosts []route.Host) []int {
	var v6, v4 []int
	for i, h := range hosts {
		if h.Addr.Unmap().Is4() {
			v4 = append(v4, i)
		} else {
			v6 = append(v6, i)
		}
	}
	var order []int
	for len(v6) > 0 && len(v4) > 0 {
		order = append(order, v6[0], v4[0])
		v6 = v6[1:]
		v4 = v4[1:]
	}
	return slices.Concat(order, v6, v4)
}
