package delivery

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/route"
	"quorumta/dns"
	"quorumta/internal/testenv"
)

// hostFailure is the kind of failure that affects many domains.
type hostFailure int32

const (
	none hostFailure = iota
	refusing
	silent
	unnamed // their name servers time out
)

// outage is a testNet in which all domains below away.example fail in the same way. Each has its own host.
type outage struct {
	*testNet
	failure atomic.Int32
	tried   atomic.Int64
}

const away = ".away.example"

func (o *outage) is(t hostFailure) bool { return hostFailure(o.failure.Load()) == t }

func (o *outage) LookupMX(ctx context.Context, domain string) ([]dns.MX, dns.Origin, error) {
	if strings.HasSuffix(domain, away) && o.is(unnamed) {
		o.tried.Add(1)
		select {
		case <-ctx.Done():
		case <-time.After(10 * time.Second):
		}
		return nil, dns.Origin{}, dns.ErrTemporary
	}
	return o.testNet.LookupMX(ctx, domain)
}

func (o *outage) LookupHost(ctx context.Context, name string) ([]netip.Addr, dns.Origin, error) {
	var n uint16
	if _, err := fmt.Sscanf(name, "d%d"+away, &n); err == nil {
		return []netip.Addr{netip.AddrFrom4([4]byte{10, 0, byte(n >> 8), byte(n)})}, dns.Origin{Name: name}, nil
	}
	return o.testNet.LookupHost(ctx, name)
}

// LookupConfigured implements route.Resolver.
func (o *outage) LookupConfigured(ctx context.Context, name string) (dns.HostResult, error) {
	addrs, _, err := o.LookupHost(ctx, name)
	return dns.HostResult{Name: name, Addrs: addrs}, err
}

func (o *outage) dial(ctx context.Context, addr netip.AddrPort) (net.Conn, error) {
	if addr.Addr().As4()[0] != 10 {
		return o.testNet.dial(ctx, addr)
	}
	o.tried.Add(1)
	switch {
	case o.is(silent):
		<-ctx.Done()
		return nil, ctx.Err()
	case o.is(refusing):
		time.Sleep(50 * time.Millisecond)
		return nil, errors.New("connection refused")
	}
	time.Sleep(50 * time.Millisecond)
	client, server := net.Pipe()
	go o.remote("everybody.example").serve(server)
	return client, nil
}

// Mail for a healthy host is not delayed while many domains are down or recovering. Time is virtual, so the
// test measures waiting rather than machine speed.
func TestMassOutageDoesNotDelayHealthyHost(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	const many = 400
	for name, failure := range map[string]hostFailure{"refused": refusing, "silent": silent, "without names": unnamed} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o := &outage{testNet: &testNet{remotes: map[string]*remote{}}}
				h := open(t, func(x *Options) {
					router, err := route.New(route.Options{Hostname: "us.example", Resolver: o, Routers: []route.Router{{Name: "internet", MX: true}}})
					if err != nil {
						t.Fatal(err)
					}
					x.Rules.Router, x.Rules.Retry = router, every(t, 10*time.Minute, 96*time.Hour)
					x.Sites.Dial = o.dial
					x.Limits = Limits{Connections: 32, ConcurrentRoutings: 32}
				})
				healthy := o.remote("well.example")
				sendAlongside := func(phase string, limit time.Duration) {
					for i := range 20 {
						before, start := len(healthy.got()), time.Now()
						h.submit(nil, fmt.Sprintf("%d@well.example", i))
						h.waitFor("the message beside", func() bool { return len(healthy.got()) > before })
						if elapsed := time.Since(start); elapsed > limit {
							t.Errorf("%s: message %d took %v, want at most %v (%d attempts for failing domains)", phase, i, elapsed, limit, o.tried.Load())
						}
						time.Sleep(250 * time.Millisecond)
					}
				}
				sendAlongside("before", time.Minute)
				o.failure.Store(int32(failure))
				for i := range many {
					h.submit(nil, fmt.Sprintf("u@d%d%s", i, away))
				}
				sendAlongside("away", 100*time.Millisecond)
				time.Sleep(10 * time.Minute)
				sendAlongside("away for long", 100*time.Millisecond)
				if n := o.tried.Load(); n < many {
					t.Errorf("the failing domains were tried %d times, want at least once each", n)
				}
				o.failure.Store(int32(none))
				sendAlongside("back", 100*time.Millisecond)
				h.waitEmpty()
			})
		})
	}
}

// slowLog is a log handler that takes 500 ms for each deferral, to simulate slow recording.
type slowLog struct {
	slog.Handler
	now, peak *atomic.Int64
}

func (h slowLog) Handle(_ context.Context, r slog.Record) error {
	if r.Message == "deferred" {
		n := h.now.Add(1)
		for limit := h.peak.Load(); n > limit && !h.peak.CompareAndSwap(limit, n); {
			limit = h.peak.Load()
		}
		time.Sleep(500 * time.Millisecond)
		h.now.Add(-1)
	}
	return nil
}

func (slowLog) Enabled(context.Context, slog.Level) bool { return true }

// However many destinations fail at once, no more failures are recorded concurrently than there are
// connections, because other mail shares the log.
func TestConcurrentFailureRecordingIsLimited(t *testing.T) {
	const many = 200
	synctest.Test(t, func(t *testing.T) {
		log := slowLog{slog.DiscardHandler, new(atomic.Int64), new(atomic.Int64)}
		h := openLogged(t, slog.New(log), func(o *Options) { o.Limits.Connections = 16 })
		for i := range many {
			name := fmt.Sprintf("h%d.example", i)
			h.remote(name).refuse = true
			h.submit(nil, "u@"+name)
		}
		time.Sleep(time.Minute)
		if n := log.peak.Load(); n == 0 || n > 16 {
			t.Errorf("%d failures were recorded at once, want 1 to 16", n)
		}
	})
}
