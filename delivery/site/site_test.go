package site

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/route"
	"quorumta/delivery/transport/smtpclient"
	"quorumta/queue/event"
)

// network maps addresses to in-memory servers. A nil server refuses connections, and an unknown address times
// out.
type network struct {
	mu      sync.Mutex
	hosts   map[string]func(net.Conn)
	dialled []string
	at      []time.Time
}

var errRefused = errors.New("connection refused")

func (n *network) dial(ctx context.Context, addr netip.AddrPort) (net.Conn, error) {
	n.mu.Lock()
	serve, ok := n.hosts[addr.Addr().String()]
	n.dialled = append(n.dialled, addr.Addr().String())
	n.at = append(n.at, time.Now())
	n.mu.Unlock()
	if !ok {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	if serve == nil {
		return nil, errRefused
	}
	client, server := net.Pipe()
	go serve(server)
	return client, nil
}

// scriptedServer returns a server with a fixed greeting and EHLO reply, which closes after QUIT.
func scriptedServer(greeting, ehlo string) func(net.Conn) {
	return func(c net.Conn) {
		defer func() { _ = c.Close() }()
		_, _ = io.WriteString(c, greeting+"\r\n")
		r := bufio.NewReader(c)
		for {
			line, err := r.ReadString('\n')
			if err != nil {
				return
			}
			switch {
			case strings.HasPrefix(line, "EHLO"):
				_, _ = io.WriteString(c, ehlo+"\r\n")
			case strings.HasPrefix(line, "STARTTLS"):
				_, _ = io.WriteString(c, "220 go\r\njunk\r\n")
			default:
				_, _ = io.WriteString(c, "221 bye\r\n")
				return
			}
		}
	}
}

func host(name, addr string, group int) route.Host {
	return route.Host{Name: name, Addr: netip.MustParseAddr(addr), Port: 25, Group: group}
}

func target(mode route.TLSMode, hosts ...route.Host) route.Target {
	return route.Target{Key: "test", Hosts: hosts, TLS: mode}
}

func newSet(n *network) *Set {
	return New(Options{SMTP: smtpclient.Options{Hostname: "us.example"}, Dial: n.dial})
}

func healthy() func(net.Conn) { return scriptedServer("220 hi", "250 them") }

func TestHostGroupsAreTriedInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{hosts: map[string]func(net.Conn){
			"192.0.2.1": nil,
			"192.0.2.2": scriptedServer("554 go away", ""),
			"192.0.2.3": scriptedServer("421 busy", ""),
			"192.0.2.4": healthy(),
		}}
		s := newSet(n).Site(target(route.TLSOff,
			host("a", "192.0.2.1", 0), host("b", "192.0.2.2", 1), host("c", "192.0.2.3", 2), host("d", "192.0.2.4", 3)), Origin{})
		conn, failure := s.Connect(t.Context(), nil)
		if failure != nil || conn.Peer().Host != "d" {
			t.Fatalf("Connect() = %+v, %+v, want host d", conn, failure)
		}
		conn.Close(t.Context())
		if want := []string{"192.0.2.1", "192.0.2.2", "192.0.2.3", "192.0.2.4"}; !slices.Equal(n.dialled, want) {
			t.Errorf("dialed %v, want %v", n.dialled, want)
		}
		// Failed hosts are skipped for a while, then tried again.
		n.dialled = nil
		conn, _ = s.Connect(t.Context(), nil)
		conn.Close(t.Context())
		if !slices.Equal(n.dialled, []string{"192.0.2.4"}) {
			t.Errorf("dialed %v during the backoff, want only the working host", n.dialled)
		}
		time.Sleep(time.Minute)
		n.dialled = nil
		conn, _ = s.Connect(t.Context(), nil)
		conn.Close(t.Context())
		if len(n.dialled) != 4 {
			t.Errorf("dialed %v after the backoff, want all 4", n.dialled)
		}
	})
}

func TestFileDescriptorShortageDoesNotPenalizeHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{hosts: map[string]func(net.Conn){"192.0.2.1": healthy()}}
		set, cause := newSet(n), error(syscall.EMFILE)
		set.o.Dial = func(ctx context.Context, addr netip.AddrPort) (net.Conn, error) {
			if cause != nil {
				return nil, &net.OpError{Op: "dial", Err: os.NewSyscallError("socket", cause)}
			}
			return n.dial(ctx, addr)
		}
		s := set.Site(target(route.TLSOff, host("a", "192.0.2.1", 0)), Origin{})
		if _, failure := s.Connect(t.Context(), nil); failure == nil || failure.Kind != event.ErrorRouting {
			t.Errorf("Connect() failure = %+v, want ErrorRouting", failure)
		}
		if at := (endpoint{addr: netip.MustParseAddrPort("192.0.2.1:25")}); set.health.isBackingOff(at) {
			t.Error("the host is in backoff after a local error")
		}
		cause = nil
		conn, failure := s.Connect(t.Context(), nil)
		if failure != nil {
			t.Fatalf("Connect() failed: %+v", failure)
		}
		conn.Close(t.Context())
	})
}

func TestEqualHostsShareTheWork(t *testing.T) {
	n := &network{hosts: map[string]func(net.Conn){"192.0.2.1": healthy(), "192.0.2.2": healthy()}}
	s := newSet(n).Site(target(route.TLSOff, host("a", "192.0.2.1", 0), host("b", "192.0.2.2", 0)), Origin{})
	seen := map[string]int{}
	for range 60 {
		conn, failure := s.Connect(t.Context(), nil)
		if failure != nil {
			t.Fatal(failure)
		}
		seen[conn.Peer().Host]++
		conn.Close(t.Context())
	}
	if seen["a"] == 0 || seen["b"] == 0 {
		t.Errorf("connections by host = %v, want both used", seen)
	}
}

// IPv6 is tried first, and IPv4 after 250 ms or as soon as IPv6 is refused (RFC 8305).
func TestHappyEyeballs(t *testing.T) {
	for name, c := range map[string]struct {
		v6   bool
		want time.Duration
	}{"silent": {false, 250 * time.Millisecond}, "refused": {true, 0}} {
		synctest.Test(t, func(t *testing.T) {
			n := &network{hosts: map[string]func(net.Conn){"192.0.2.1": healthy()}}
			if c.v6 {
				n.hosts["2001:db8::1"] = nil
			}
			s := newSet(n).Site(target(route.TLSOff, host("a", "2001:db8::1", 0), host("a", "192.0.2.1", 0)), Origin{})
			conn, failure := s.Connect(t.Context(), nil)
			if failure != nil {
				t.Fatal(failure)
			}
			conn.Close(t.Context())
			if got := n.at[1].Sub(n.at[0]); n.dialled[0] != "2001:db8::1" || got != c.want {
				t.Errorf("%s: dialed %v with a gap of %v, want IPv6 first and %v", name, n.dialled, got, c.want)
			}
		})
	}
}

func TestSilentHostTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{hosts: map[string]func(net.Conn){"192.0.2.2": func(c net.Conn) { _, _ = io.Copy(io.Discard, c) }}}
		set := newSet(n)
		start := time.Now()
		_, failure := set.Site(target(route.TLSOff, host("a", "192.0.2.1", 0)), Origin{}).Connect(t.Context(), nil)
		if failure == nil || failure.Kind != event.ErrorConnectTimeout || time.Since(start) != 30*time.Second {
			t.Errorf("Connect() = %+v after %v, want a connect timeout after 30s", failure, time.Since(start))
		}
		start = time.Now()
		_, failure = set.Site(target(route.TLSOff, host("b", "192.0.2.2", 0)), Origin{}).Connect(t.Context(), nil)
		if failure == nil || failure.Kind != event.ErrorTimeout || time.Since(start) != 5*time.Minute {
			t.Errorf("Connect() = %+v after %v, want a greeting timeout after 5m", failure, time.Since(start))
		}
	})
}

// It first retries with legacy settings. The next connection starts with TLS again.
func TestOnlyOpportunisticTLSFallsBackToPlaintext(t *testing.T) {
	broken := scriptedServer("220 hi", "250-them\r\n250 STARTTLS")
	for mode, succeeds := range map[route.TLSMode]bool{route.TLSTry: true, route.TLSRequire: false, route.TLSVerify: false, route.TLSOff: true} {
		n := &network{hosts: map[string]func(net.Conn){"192.0.2.1": broken}}
		s := newSet(n).Site(target(mode, host("a", "192.0.2.1", 0)), Origin{})
		for range 2 {
			conn, failure := s.Connect(t.Context(), nil)
			if (failure == nil) != succeeds || failure != nil && failure.Kind != event.ErrorTLS {
				t.Fatalf("mode %s: Connect() failure = %+v, want success: %v", mode, failure, succeeds)
			}
			if succeeds {
				conn.Close(t.Context())
			}
		}
		if want := map[route.TLSMode]int{route.TLSTry: 6}[mode]; want != 0 && len(n.dialled) != want {
			t.Errorf("mode %s: dialed %v, want %d connections", mode, n.dialled, want)
		}
	}
	n := &network{hosts: map[string]func(net.Conn){"192.0.2.1": healthy()}}
	_, failure := newSet(n).Site(target(route.TLSRequire, host("a", "192.0.2.1", 0)), Origin{}).Connect(t.Context(), nil)
	if failure == nil || failure.Kind != event.ErrorTLSRequired {
		t.Errorf("Connect() without STARTTLS = %+v, want ErrorTLSRequired", failure)
	}
}

func TestFailingSiteBacksOffAndIsProbed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{hosts: map[string]func(net.Conn){"192.0.2.1": nil}}
		s := newSet(n).Site(target(route.TLSOff, host("a", "192.0.2.1", 0)), Origin{})
		for range 5 {
			if !s.AcquireSlot() {
				t.Fatal("AcquireSlot() = false, want 5 connections for a new destination")
			}
		}
		if s.AcquireSlot() {
			t.Fatal("AcquireSlot() allowed a sixth connection")
		}
		for range 5 {
			_, failure := s.Connect(t.Context(), nil)
			if !s.RecordConnectionFailure(*failure) {
				t.Fatal("RecordConnectionFailure() = false, want a backoff")
			}
			s.ReleaseSlot()
		}
		until, cause, ok := s.Backoff()
		if !ok || time.Until(until) > 6*time.Second || cause.Host != "a" || s.AcquireSlot() {
			t.Fatalf("Backoff() = %v, %+v, %v, want a backoff of at most 6s caused by host a", until, cause, ok)
		}
		// One probe at a time, at growing intervals.
		for i := range 8 {
			time.Sleep(time.Until(until))
			if !s.AcquireSlot() || s.AcquireSlot() {
				t.Fatal("want exactly one probe after the backoff")
			}
			_, failure := s.Connect(t.Context(), nil)
			s.RecordConnectionFailure(*failure)
			s.ReleaseSlot()
			next, _, _ := s.Backoff()
			if gap := time.Until(next); gap < time.Duration(i)*5*time.Second/2 || gap > 331*time.Second {
				t.Errorf("backoff %d is %v, want it growing up to 331s", i, gap)
			}
			until = next
		}
		n.hosts["192.0.2.1"] = healthy()
		time.Sleep(time.Until(until))
		if !s.AcquireSlot() {
			t.Fatal("AcquireSlot() = false, want a probe")
		}
		conn, failure := s.Connect(t.Context(), nil)
		if failure != nil {
			t.Fatal(failure)
		}
		if _, failing := s.Failing(); failing || !s.AcquireSlot() {
			t.Error("the destination is still in backoff after a successful probe")
		}
		if !s.RecoveredAt().Equal(time.Now()) { // mail accepted since the last failure has waited too
			t.Errorf("RecoveredAt() = %v, want the time of this connection", s.RecoveredAt())
		}
		conn.Close(t.Context())
	})
}

func TestRefusedExtraConnectionLowersLimitWithoutBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{hosts: map[string]func(net.Conn){"192.0.2.1": healthy()}}
		s := newSet(n).Site(target(route.TLSOff, host("a", "192.0.2.1", 0)), Origin{})
		s.AcquireSlot()
		conn, _ := s.Connect(t.Context(), nil)
		s.AcquireSlot()
		if s.RecordConnectionFailure(Failure{Kind: event.ErrorGreeting}) {
			t.Error("RecordConnectionFailure() = true while another connection works")
		}
		s.ReleaseSlot()
		if s.AcquireSlot() {
			t.Error("AcquireSlot() = true above the lowered limit")
		}
		s.RecordSuccess()
		if s.AcquireSlot() {
			t.Error("the limit grew again immediately")
		}
		time.Sleep(time.Minute)
		s.RecordSuccess()
		if !s.AcquireSlot() {
			t.Error("the limit did not grow again after a minute")
		}
		conn.Close(t.Context())
	})
}

// A host that goes down refuses new connections while old ones are still open.
func TestOutageDoesNotLowerConnectionLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{hosts: map[string]func(net.Conn){"192.0.2.1": healthy()}}
		s := newSet(n).Site(target(route.TLSOff, host("a", "192.0.2.1", 0)), Origin{})
		conn, _ := s.Connect(t.Context(), nil)
		s.RecordConnectionFailure(Failure{Kind: event.ErrorRefused})
		conn.Close(t.Context())
		s.RecordConnectionFailure(Failure{Kind: event.ErrorRefused})
		time.Sleep(10 * time.Minute)
		conn, _ = s.Connect(t.Context(), nil)
		defer conn.Close(t.Context())
		for range 100 {
			s.RecordSuccess()
		}
		if limit := s.Status().Limit; limit != 20 {
			t.Errorf("connection limit = %d, want 20", limit)
		}
	})
}

func TestConnectionLimitGrowsWithSuccess(t *testing.T) {
	for named, want := range map[bool]int{false: 20, true: 60} {
		dest := target(route.TLSOff, host("a", "192.0.2.1", 0))
		dest.Configured = named
		s := newSet(&network{}).Site(dest, Origin{})
		for range 100 {
			s.RecordSuccess()
		}
		n := 0
		for s.AcquireSlot() {
			n++
		}
		if n != want {
			t.Errorf("named %t: got %d connections, want %d", named, n, want)
		}
	}
}

func TestSetEvictsSitesBeyondLimit(t *testing.T) {
	set := newSet(&network{})
	for i := range 3 * maxSites {
		set.Site(route.Target{Key: fmt.Sprint(i)}, Origin{})
	}
	if len(set.sites) > maxSites {
		t.Errorf("the Set has %d sites, want at most maxSites", len(set.sites))
	}
}

// It is evicted once it falls out of use.
func TestFrequentlyUsedSiteSurvivesEviction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		set := newSet(&network{hosts: map[string]func(net.Conn){"192.0.2.1": healthy()}})
		for i := range 2 * maxSites {
			set.Site(route.Target{Key: fmt.Sprint(i)}, Origin{})
			if i%100 > 0 {
				continue
			}
			s := set.Site(target(route.TLSOff, host("a", "192.0.2.1", 0)), Origin{})
			if i > 1000 && !s.LastConnectSucceeded() {
				t.Fatalf("the destination was evicted after %d others", i)
			}
			if !s.AcquireSlot() {
				t.Fatal("AcquireSlot() = false, want a connection")
			}
			conn, failure := s.Connect(t.Context(), nil)
			if failure != nil {
				t.Fatal(failure)
			}
			s.RecordSuccess()
			conn.Close(t.Context())
			s.ReleaseSlot()
		}
		time.Sleep(time.Hour)
		for i := range 2 * maxSites {
			set.Site(route.Target{Key: fmt.Sprint("other", i)}, Origin{})
		}
		if set.sites["test"] != nil {
			t.Error("the destination was not evicted after an hour without use")
		}
	})
}
