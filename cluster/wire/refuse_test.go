package wire

import (
	"context"
	"crypto/tls"
	"crypto/x509/pkix"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"quorumta/test/sim"
)

// A restarting member leaves connections that end at any point. They must not count as rejections, which
// trigger an alert.
func TestInterruptedTLSHandshakeIsNotCounted(t *testing.T) {
	// The client's first record has more than 200 bytes. It sends fewer than 4,000 before the hello, which has
	// at least 50.
	for _, after := range []int{0, 1, 5, 100, 200, 600, 900} {
		synctest.Test(t, func(t *testing.T) {
			n, ca := sim.NewNetwork(), newAuthority(t)
			counted := openCounted(t, n, ca.config("b"))
			raw, err := n.Host("a").Dial(t.Context(), "b:1")
			if err != nil {
				t.Fatal(err)
			}
			c := ca.config("a")
			c.ServerName, c.NextProtos = "b", []string{raftProtocol}
			conn := tls.Client(&truncatingConn{Conn: raw, left: after}, c)
			if err := writeHello(conn, hello{Cluster: "c", From: "a/i", To: "b/i"}); after < 900 && err == nil {
				t.Fatalf("writeHello() succeeded on a connection cut after %d bytes", after)
			}
			_ = raw.Close()
			synctest.Wait()
			for reason, count := range counted() {
				if count > 0 {
					t.Errorf("a connection cut after %d bytes was counted as %q, want no rejection", after, reason)
				}
			}
		})
	}
}

// The same applies to a connection that ends after the TLS handshake.
func TestInterruptedHelloIsNotCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, ca := sim.NewNetwork(), newAuthority(t)
		counted := openCounted(t, n, ca.config("b"))
		for _, proper := range []bool{true, false} {
			raw, err := n.Host("a").Dial(t.Context(), "b:1")
			if err != nil {
				t.Fatal(err)
			}
			c := ca.config("a")
			c.ServerName, c.NextProtos = "b", []string{raftProtocol}
			conn := tls.Client(raw, c)
			if _, err := conn.Write([]byte{helloVersion, 0, 90, '{'}); err != nil {
				t.Fatal(err)
			}
			if proper {
				_ = conn.Close()
			}
			_ = raw.Close()
			synctest.Wait()
		}
		if n := counted()["bad hello"]; n > 0 {
			t.Errorf("%d connections were counted as bad hello, want 0", n)
		}
	})
}

// Handshakes that are pending when the port stops do not count as rejections either.
func TestShutdownCountsNoRejections(t *testing.T) {
	var counted func() map[string]int64
	synctest.Test(t, func(t *testing.T) {
		n, ca := sim.NewNetwork(), newAuthority(t)
		counted = openCounted(t, n, ca.config("b"))
		for _, input := range [][]byte{{22, 3, 1, 1}, nil} {
			conn, err := n.Host("a").Dial(t.Context(), "b:1")
			if err != nil {
				t.Fatal(err)
			}
			if _, err := conn.Write(input); err != nil {
				t.Fatal(err)
			}
		}
		synctest.Wait()
	})
	for reason, count := range counted() {
		if count > 0 {
			t.Errorf("%d connections were counted as %q, want 0", count, reason)
		}
	}
}

// The counters start at zero, so that the first rejection triggers an alert.
func TestUnknownNodeIsCountedAsRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, ca := sim.NewNetwork(), newAuthority(t)
		b, counted := openPortCounted(t, n, ca.config("b"))
		b.SetMembers(map[string]string{"a": "a:1", "b": "b:1"})
		for _, reason := range []string{"tls", "no member"} {
			if n, ok := counted()[reason]; n != 0 || !ok {
				t.Errorf("%s: initial count = %d, exported %v, want 0 and true", reason, n, ok)
			}
		}
		other, member := newAuthority(t).config("a"), ca.config("a")
		other.RootCAs = member.RootCAs // it trusts the server, but its own certificate is from another CA
		for reason, c := range map[string]*tls.Config{"tls": other, "no member": ca.config("z")} {
			connectUntilRejected(t, n, c)
			if n := counted()[reason]; n != 1 {
				t.Errorf("%s: counted %d times, want 1", reason, n)
			}
		}
	})
}

// A connection that stalls, as from a machine that lost power, is counted as a timeout.
func TestStalledHandshakeIsCountedAsTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, ca := sim.NewNetwork(), newAuthority(t)
		counted := openCounted(t, n, ca.config("b"))
		conn, err := n.Host("a").Dial(t.Context(), "b:1")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := conn.Write([]byte{22, 3, 1, 1}); err != nil {
			t.Fatal(err)
		}
		_, _ = conn.Read(make([]byte, 1)) // wait until it is closed
		synctest.Wait()                   // it may be counted a moment later
		if got := counted(); got["timeout"] != 1 || got["tls"] != 0 {
			t.Errorf("rejections = %v, want one timeout and no tls", got)
		}
	})
}

// connectUntilRejected connects to the port b, and waits until it has closed and counted the connection.
func connectUntilRejected(t *testing.T, n *sim.Network, c *tls.Config) {
	t.Helper()
	raw, err := n.Host("a").Dial(t.Context(), "b:1")
	if err != nil {
		t.Fatal(err)
	}
	c.ServerName, c.NextProtos = "b", []string{raftProtocol}
	_, _ = tls.Client(raw, c).Read(make([]byte, 1))
	synctest.Wait()
}

// openCounted runs the port b, and returns a function that reads its rejection counts by reason.
func openCounted(t *testing.T, n *sim.Network, c *tls.Config) func() map[string]int64 {
	t.Helper()
	_, counted := openPortCounted(t, n, c)
	return counted
}

func openPortCounted(t *testing.T, n *sim.Network, c *tls.Config) (*Port, func() map[string]int64) {
	t.Helper()
	reader := sdkmetric.NewManualReader()
	p := openWith(t, n, "b", "c", c, func(o *Options) {
		o.Meter = sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)).Meter("")
	})
	return p, func() map[string]int64 {
		var all metricdata.ResourceMetrics
		if err := reader.Collect(context.Background(), &all); err != nil {
			t.Fatal(err)
		}
		counts := map[string]int64{}
		for _, scope := range all.ScopeMetrics {
			for _, m := range scope.Metrics {
				if sum, ok := m.Data.(metricdata.Sum[int64]); ok && m.Name == "quorumta_raft_refused_connections" {
					for _, p := range sum.DataPoints {
						reason, _ := p.Attributes.Value("reason")
						counts[reason.AsString()] = p.Value
					}
				}
			}
		}
		return counts
	}
}

// A removed node keeps connecting until it learns of its removal. It counts as a non-member only after
// churnGrace.
func TestRemovedMemberIsCountedAsLeft(t *testing.T) {
	testNonMemberAfterGrace(t, pkix.Name{CommonName: "a"}, reasonLeft)
}

// The same applies to a new node that this one has not learned of yet.
func TestNewCertificateIsCountedAsNew(t *testing.T) {
	testNonMemberAfterGrace(t, pkix.Name{CommonName: "z", SerialNumber: "7629f282fb8ade49"}, reasonNew)
}

// A node that is starting knows only the initial members.
func TestNonMemberIsCountedAsNewDuringStartup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, ca := sim.NewNetwork(), newAuthority(t)
		counted := openCounted(t, n, ca.config("b"))
		connectUntilRejected(t, n, ca.config("z"))
		if got := counted(); got[reasonNew] != 1 || got["no member"] != 0 {
			t.Errorf("rejections = %v, want one as new", got)
		}
	})
}

func testNonMemberAfterGrace(t *testing.T, subject pkix.Name, first string) {
	synctest.Test(t, func(t *testing.T) {
		n, ca := sim.NewNetwork(), newAuthority(t)
		b, counted := openPortCounted(t, n, ca.config("b"))
		b.SetMembers(map[string]string{"b": "b:1"})
		c := ca.issue(subject, subject.CommonName)
		for _, reason := range []string{first, "no member"} {
			connectUntilRejected(t, n, c)
			if n := counted()[reason]; n != 1 {
				t.Errorf("%s: counted %d times, want 1", reason, n)
			}
			time.Sleep(churnGrace + time.Second) // virtual time
		}
	})
}

// truncatingConn is a connection that closes after sending a number of bytes.
type truncatingConn struct {
	net.Conn
	left int
}

// Write implements net.Conn.
func (c *truncatingConn) Write(p []byte) (int, error) {
	if len(p) <= c.left {
		c.left -= len(p)
		return c.Conn.Write(p)
	}
	n, _ := c.Conn.Write(p[:c.left])
	_ = c.Close()
	return n, errors.New("cut off")
}
