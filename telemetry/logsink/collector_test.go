package logsink

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// collectors simulates the DNS, and the syslog servers to which a name can point.
type collectors struct {
	mu sync.Mutex // guards addresses and failures
	// addresses and failures hold the result of a lookup by network. A network that is in neither has no address.
	addresses map[string]string
	failures  map[string]error

	// refusing is an address that accepts no connection.
	refusing string
	dials    int
	// receiver is the address to which the latest line was sent.
	receiver string
}

var errHangs = errors.New("no response")

func (c *collectors) set(addresses map[string]string, failures map[string]error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.addresses = addresses
	c.failures = failures
}

func (c *collectors) lookup(ctx context.Context, network, _ string) ([]netip.Addr, error) {
	c.mu.Lock()
	address, err := c.addresses[network], c.failures[network]
	c.mu.Unlock()
	switch {
	case err == errHangs:
		<-ctx.Done()
		return nil, ctx.Err()
	case err != nil:
		return nil, err
	case address == "":
		return nil, &net.DNSError{IsNotFound: true}
	}
	return []netip.Addr{netip.MustParseAddr(address)}, nil
}

func (c *collectors) connect(_, _ string, _ time.Duration) (net.Conn, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dials++
	for _, network := range []string{"ip4", "ip6"} {
		if address := c.addresses[network]; address != "" && address != c.refusing {
			return collectorConn{all: c, address: address}, nil
		}
	}
	return nil, errors.New("cannot connect")
}

type collectorConn struct {
	net.Conn
	all     *collectors
	address string
}

func (c collectorConn) RemoteAddr() net.Addr {
	return &net.UDPAddr{IP: net.ParseIP(c.address), Port: 514}
}
func (collectorConn) SetWriteDeadline(time.Time) error { return nil }
func (collectorConn) Close() error                     { return nil }

func (c collectorConn) Write(b []byte) (int, error) {
	c.all.receiver = c.address
	return len(b), nil
}

func TestSyslogFollowsItsServersName(t *testing.T) {
	const old, moved, v6 = "192.0.2.1", "192.0.2.2", "2001:db8::1"
	serverFailure := &net.DNSError{IsTemporary: true}
	for name, x := range map[string]struct {
		addresses      map[string]string
		failures       map[string]error
		reloads        bool
		refusing, want string
		dials          int
	}{
		"moved":                {addresses: map[string]string{"ip4": moved}, want: moved, dials: 2},
		"moved and reloaded":   {addresses: map[string]string{"ip4": moved}, reloads: true, want: moved, dials: 2},
		"moved to IPv6":        {addresses: map[string]string{"ip6": v6}, want: v6, dials: 2},
		"moved, AAAA hangs":    {addresses: map[string]string{"ip4": moved}, failures: map[string]error{"ip6": errHangs}, want: moved, dials: 2},
		"new server is down":   {addresses: map[string]string{"ip4": moved}, refusing: moved, want: old, dials: 2},
		"additional address":   {addresses: map[string]string{"ip4": old, "ip6": v6}, want: old, dials: 1},
		"unchanged and reload": {addresses: map[string]string{"ip4": old}, reloads: true, want: old, dials: 1},
		"name is gone":         {want: old, dials: 1},
		"DNS hangs":            {failures: map[string]error{"ip4": errHangs, "ip6": errHangs}, reloads: true, want: old, dials: 1},
		"only A fails":         {addresses: map[string]string{"ip6": v6}, failures: map[string]error{"ip4": serverFailure}, want: old, dials: 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := &collectors{addresses: map[string]string{"ip4": old}, refusing: x.refusing}
			s := newSyslogSink(Options{}, "udp", "logs.example:514")
			s.lookup = c.lookup
			s.connect = c.connect
			go s.Follow(t.Context())
			write(t, s, "<6>before\n")
			c.set(x.addresses, x.failures)
			if x.reloads {
				s.Reopen()
				synctest.Wait()
			} else {
				time.Sleep(55 * time.Second)
			}
			start := time.Now()
			write(t, s, "<6>after\n")
			if took := time.Since(start); c.receiver != x.want || c.dials != x.dials || took > 0 {
				t.Errorf("%s: the line went to %s after %d dials and %v, want %s after %d", name, c.receiver, c.dials, took, x.want, x.dials)
			}
		})
	}
}
