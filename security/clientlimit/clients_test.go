package clientlimit

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
)

// One client cannot use up the capacity of others.
func TestLimitAppliesPerClient(t *testing.T) {
	c := NewLimit(2)
	at := func(a string) string { return AddrKey(netip.MustParseAddr(a)) }
	first, ok := c.Acquire(at("2001:db8::1"))
	if _, second := c.Acquire(at("2001:db8::2")); !ok || !second {
		t.Fatal("Acquire() refused a client within its limit")
	}
	if _, third := c.Acquire(at("2001:db8::3")); third {
		t.Error("Acquire() admitted a third address of the same /64")
	}
	if _, other := c.Acquire(at("2001:db8:0:1::1")); !other {
		t.Error("Acquire() refused a different client")
	}
	first()
	first()
	if _, again := c.Acquire(at("2001:db8::1")); !again {
		t.Error("Acquire() refused a client after leave")
	}
	if _, more := c.Acquire(at("2001:db8::1")); more {
		t.Error("calling leave twice freed two slots")
	}
	c.Set(3)
	if _, more := c.Acquire(at("2001:db8::1")); !more {
		t.Error("Acquire() ignored the raised limit")
	}
}

// port is a limited listener whose accepted connections arrive on taken.
type port struct {
	t        *testing.T
	address  string
	accepted chan net.Conn
	bounded  *Listener
}

func open(t *testing.T, o Options) *port {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	p := &port{t, l.Addr().String(), make(chan net.Conn, 10), nil}
	p.bounded = Listen(l, o)
	go func() {
		for {
			conn, err := p.bounded.Accept()
			if err != nil {
				return
			}
			p.accepted <- conn
		}
	}()
	return p
}

// dial connects from the given loopback address.
func (p *port) dial(from string) net.Conn {
	p.t.Helper()
	conn, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}).Dial("tcp", p.address)
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// closed waits until a connection is closed at the other end.
func (p *port) closed(conn net.Conn) {
	p.t.Helper()
	if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		p.t.Errorf("Read() error = %v, want io.EOF from a closed connection", err)
	}
}

// A connection beyond the client's limit is closed. A new one is accepted once the client is below it.
func TestListenerLimitsConnectionsPerClient(t *testing.T) {
	p := open(t, Options{MaxTotal: 10, MaxPerClient: 1})
	p.dial("127.0.0.1")
	first := <-p.accepted
	p.closed(p.dial("127.0.0.1"))
	p.dial("127.0.0.2")
	<-p.accepted
	_ = first.Close()
	_ = first.Close()
	p.dial("127.0.0.1")
	<-p.accepted
	p.bounded.SetLimits(10, 2)
	p.dial("127.0.0.1")
	<-p.accepted
}

// At the total limit, the oldest connection of the busiest client is closed to admit another client.
func TestListenerEvictsBusiestClient(t *testing.T) {
	p := open(t, Options{MaxTotal: 4})
	p.dial("127.0.0.3")
	<-p.accepted
	var busy []net.Conn
	for range 3 {
		busy = append(busy, p.dial("127.0.0.1"))
		<-p.accepted
	}
	p.closed(p.dial("127.0.0.1")) // the busiest client cannot evict its own connections
	p.dial("127.0.0.2")
	<-p.accepted
	p.closed(busy[0])
	p.closed(p.dial("127.0.0.2")) // it would have more than the busiest client has left
	p.dial("127.0.0.4")
	<-p.accepted
	p.closed(busy[1])
	p.dial("127.0.0.5") // evicts one of four clients with one connection each
	<-p.accepted
}

func TestListenerClosesConnectionsWhenOutOfDescriptors(t *testing.T) {
	var overloaded atomic.Bool
	overloaded.Store(true)
	p := open(t, Options{MaxTotal: 4, Overloaded: func(net.Conn) bool { return overloaded.Load() }})
	p.closed(p.dial("127.0.0.1"))
	overloaded.Store(false)
	p.dial("127.0.0.1")
	<-p.accepted
}

// A Unix socket client is identified by its user ID.
func TestUnixClientIsKeyedByUserID(t *testing.T) {
	l, err := net.Listen("unix", filepath.Join(t.TempDir(), "s"))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	c, err := net.Dial("unix", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if key := ConnKey(c); len(key) < len("account 0") || key[:8] != "account " {
		t.Errorf("ConnKey() = %q, want \"account UID\"", key)
	}
}

func TestRequestAddrTrustsOnlyLocalProxy(t *testing.T) {
	for _, x := range []struct {
		from  string
		tls   bool
		lines []string
		want  string
	}{
		{"192.0.2.7:4000", false, nil, "192.0.2.7"},
		{"192.0.2.7:4000", false, []string{"203.0.113.1"}, "192.0.2.7"}, // forged by a remote client
		{"127.0.0.1:4000", false, []string{"203.0.113.1, 192.0.2.7"}, "192.0.2.7"},
		{"127.0.0.1:4000", false, []string{"203.0.113.1", "192.0.2.7:5000"}, "192.0.2.7"},
		{"[::1]:4000", false, []string{"[2001:db8::1]"}, "2001:db8::1"},
		{"127.0.0.1:4000", false, nil, "invalid IP"},
		{"127.0.0.1:4000", false, []string{"unknown"}, "invalid IP"},
		{"127.0.0.1:4000", true, []string{"192.0.2.7"}, "127.0.0.1"},
		{"@", false, nil, "invalid IP"},
	} {
		r := httptest.NewRequest(http.MethodGet, "/", nil)
		r.RemoteAddr, r.Header = x.from, http.Header{"X-Forwarded-For": slices.Clone(x.lines)}
		if x.tls {
			r.TLS = &tls.ConnectionState{}
		}
		if got := RequestAddr(r).String(); got != x.want {
			t.Errorf("RequestAddr(%+v) = %s, want %s", x, got, x.want)
		}
	}
}
