package wire

import (
	"context"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/cluster/control"
	"quorumta/test/sim"
)

// Dialing a member checks the certificate's common name, whatever hosts it also lists.
func TestDialVerifiesMemberName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, ca := sim.NewNetwork(), newAuthority(t)
		a := open(t, n, "a", "c", ca.config("a"))
		open(t, n, "b", "c", ca.issue(pkix.Name{CommonName: "guest"}, "guest", "b"))
		_, err := a.Call(t.Context(), "b", "echo", []byte("x"))
		if !errors.Is(err, ErrUnreachable) || !strings.Contains(err.Error(), `wrong certificate (name "guest"`) {
			t.Errorf("Call() that reaches another node = %v, want ErrUnreachable naming its certificate", err)
		}
		if _, err := a.Open(7, func(string) {}).Dial("b/i", time.Second); err == nil {
			t.Error("Dial() that reaches another node succeeded, want an error")
		}
	})
}

// When a member's certificate is no longer accepted, its connections close at once, new ones are rejected, and
// it receives the reason.
func TestRevokedCertificateIsDisconnected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, ca := sim.NewNetwork(), newAuthority(t)
		var removed atomic.Bool
		reported := make(chan string, 10)
		tune := func(o *Options) {
			o.Admits = func(c control.Certificate) bool { return c.Name != "a" || c.Incarnation == "i" && !removed.Load() }
			o.RejectionDetail = func(name string) string { return name + " was replaced" }
			o.OnRejected = func(_, reason string) { reported <- reason }
		}
		config := ca.issue(pkix.Name{CommonName: "a", SerialNumber: "i"}, "a")
		a := openWith(t, n, "a", "c", config, tune)
		b := openWith(t, n, "b", "c", ca.config("b"), tune)
		if _, err := a.Call(t.Context(), "b", "echo", []byte("x")); err != nil {
			t.Fatal(err)
		}
		far := b.Open(7, func(string) {})
		conn, err := a.Open(7, func(string) {}).Dial("b/i", time.Second)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := far.Accept(); err != nil {
			t.Fatal(err)
		}
		removed.Store(true)
		b.SetMembers(map[string]string{"a": "a:1", "b": "b:1"})
		start := time.Now()
		if _, err := conn.Read(make([]byte, 1)); err == nil || time.Since(start) > 0 {
			t.Errorf("Read() returned after %v with %v, want an immediate error", time.Since(start), err)
		}
		for range 2 { // over the connection that was just closed, and over a new one
			if _, err := a.Call(t.Context(), "b", "echo", []byte("x")); !errors.Is(err, ErrUnreachable) {
				t.Errorf("Call() = %v, want ErrUnreachable", err)
			}
		}
		select {
		case reason := <-reported:
			if reason != "a was replaced" {
				t.Errorf("Refused was called with %q, want: a was replaced", reason)
			}
		case <-time.After(time.Minute):
			t.Error("Refused was not called")
		}
		if _, err := a.Open(8, func(string) {}).Dial("b/i", time.Second); err == nil {
			t.Error("Dial() succeeded, want an error")
		}
		if _, err := b.Call(t.Context(), "a", "echo", []byte("x")); !errors.Is(err, ErrUnreachable) {
			t.Errorf("Call() to the rejected member = %v, want ErrUnreachable", err)
		}
	})
}

// Connections that send nothing or stall during the TLS handshake do not block members, and time out.
func TestIdleConnectionsDoNotBlockMembers(t *testing.T) {
	for _, from := range []string{"stranger", "a"} {
		t.Run("from "+from, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, ca := sim.NewNetwork(), newAuthority(t)
				a := open(t, n, "a", "c", ca.config("a"))
				open(t, n, "b", "c", ca.config("b"))
				var idle []net.Conn
				for i := range 3 * maxHandshakes {
					conn, err := n.Host(from).Dial(t.Context(), "b:1")
					if err != nil {
						t.Fatal(err)
					}
					if i%2 == 0 {
						_, _ = conn.Write([]byte{22, 3, 1, 1}) // the start of a handshake
					}
					idle = append(idle, conn)
				}
				synctest.Wait()
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				if _, err := a.Call(ctx, "b", "echo", []byte("x")); err != nil {
					t.Errorf("Call() from a member = %v, want nil", err)
				}
				start := time.Now()
				for _, conn := range idle {
					if _, err := conn.Read(make([]byte, 1)); err == nil {
						t.Fatal("Read() on an idle connection succeeded, want it closed")
					}
				}
				if elapsed := time.Since(start); elapsed > admitTimeout {
					t.Errorf("idle connections lasted %v, want at most admitTimeout", elapsed)
				}
			})
		})
	}
}

// One address cannot use up the handshake slots of others.
func TestOneAddressCannotUseAllHandshakeSlots(t *testing.T) {
	var d handshakeLimiter
	at := func(host string) net.Conn { return fakeConn{host + ":1"} }
	first, _ := d.add(at("10.0.0.1"))
	for i := range maxHandshakesPerHost + 10 {
		_, out := d.add(at("10.0.0.9"))
		if (out != nil) != (i >= maxHandshakesPerHost) || out != nil && out.from != "10.0.0.9" {
			t.Fatalf("connection %d from one address evicted %+v, want only its own evicted, and only beyond its limit", i, out)
		}
	}
	for i := range maxHandshakes {
		if _, out := d.add(at(fmt.Sprintf("10.1.%d.1", i))); out != nil && out.from == "10.0.0.1" {
			break // the oldest, once every address has one
		} else if out != nil && out.from != "10.0.0.9" && len(d.fromUnknown) != maxHandshakes {
			t.Fatalf("add() evicted %+v although a slot was free", out)
		}
	}
	if d.remove(first); len(d.fromUnknown) > maxHandshakes {
		t.Errorf("%d slots are in use, want at most maxHandshakes", len(d.fromUnknown))
	}
	d.addMembers(map[string]string{"n1": "10.0.0.9:7900"})
	if v, out := d.add(at("10.0.0.9")); out != nil || v == nil {
		t.Error("add() evicted a connection for a member's address, want separate slots")
	}
	if a, b := sourceKey(raftAddr("[2001:db8::1]:5")), sourceKey(raftAddr("[2001:db8::2]:6")); a != b {
		t.Errorf("sourceKey() = %s and %s for the same /64, want equal keys", a, b)
	}
}

// fakeConn is a connection with only a remote address.
type fakeConn struct{ from string }

func (p fakeConn) RemoteAddr() net.Addr           { return raftAddr(p.from) }
func (fakeConn) LocalAddr() net.Addr              { return raftAddr("") }
func (fakeConn) Read([]byte) (int, error)         { return 0, io.EOF }
func (fakeConn) Write(b []byte) (int, error)      { return len(b), nil }
func (fakeConn) Close() error                     { return nil }
func (fakeConn) SetDeadline(time.Time) error      { return nil }
func (fakeConn) SetReadDeadline(time.Time) error  { return nil }
func (fakeConn) SetWriteDeadline(time.Time) error { return nil }
