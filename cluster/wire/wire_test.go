package wire

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/internal/rpc"
	"quorumta/internal/testenv"
	"quorumta/test/sim"
)

// authority signs certificates for one cluster.
type authority struct {
	t testing.TB
	*testenv.Cert
}

func newAuthority(t testing.TB) *authority {
	return &authority{t, testenv.NewCA(t)}
}

func (a *authority) config(name string) *tls.Config {
	return a.issue(pkix.Name{CommonName: name}, name)
}

// issue returns a TLS configuration with a certificate for the subject and hosts.
func (a *authority) issue(subject pkix.Name, hosts ...string) *tls.Config {
	cert := testenv.NewCert(a.t, testenv.CertSpec{Issuer: a.Cert, Names: hosts, Edit: func(c *x509.Certificate) { c.Subject = subject }})
	return &tls.Config{Certificates: []tls.Certificate{cert.TLS()}, RootCAs: a.Pool(), ClientCAs: a.Pool()}
}

var errLate = errors.New("late")

// open runs a port until the test ends.
func open(t *testing.T, n *sim.Network, name, cluster string, config *tls.Config) *Port {
	t.Helper()
	return openWith(t, n, name, cluster, config, func(*Options) {})
}

// openWith is like open, but lets tune adjust the options.
func openWith(t *testing.T, n *sim.Network, name, cluster string, config *tls.Config, tune func(*Options)) *Port {
	t.Helper()
	o := Options{
		Self:    name + "/i",
		Cluster: cluster,
		Listen:  name + ":1",
		Members: map[string]string{"a": "a:1", "b": "b:1"},
		TLS:     config,
		Errors:  map[string]error{"late": errLate},
		Network: n.Host(name),
		Log:     slog.New(slog.DiscardHandler),
		Meter:   noop.NewMeterProvider().Meter(""),
	}
	tune(&o)
	p, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	p.Handle("echo", func(_ context.Context, from string, request []byte) ([]byte, error) {
		if len(request) == 0 {
			return nil, errors.New("nothing to echo")
		}
		if string(request) == "late" {
			return nil, fmt.Errorf("echo: %w", errLate)
		}
		return append([]byte(from+":"), request...), nil
	})
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- p.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	synctest.Wait()
	return p
}

// withPortPair runs f with two ports, once without TLS and once with it.
func withPortPair(t *testing.T, f func(t *testing.T, n *sim.Network, a, b *Port)) {
	for _, kind := range []string{"plain", "tls"} {
		t.Run(kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var ca, cb *tls.Config
				if kind == "tls" {
					ca0 := newAuthority(t)
					ca, cb = ca0.config("a"), ca0.config("b")
				}
				n := sim.NewNetwork()
				f(t, n, open(t, n, "a", "c", ca), open(t, n, "b", "c", cb))
			})
		})
	}
}

func TestCallReturnsResultsAndErrors(t *testing.T) {
	withPortPair(t, func(t *testing.T, n *sim.Network, a, b *Port) {
		for _, to := range []string{"a", "b"} {
			got, err := a.Call(t.Context(), to, "echo", []byte("x"))
			if err != nil || string(got) != "a:x" {
				t.Errorf("Call() to %s = %q, %v, want a:x", to, got, err)
			}
			var rpcErr *CallError
			if _, err := a.Call(t.Context(), to, "echo", nil); !errors.As(err, &rpcErr) || rpcErr.Text != "nothing to echo" {
				t.Errorf("failing Call() to %s = %v, want a CallError with the handler's text", to, err)
			}
			if _, err := a.Call(t.Context(), to, "echo", []byte("late")); !errors.As(err, &rpcErr) || !errors.Is(err, errLate) {
				t.Errorf("Call() to %s = %v, want a CallError that matches errLate", to, err)
			}
			if _, err := a.Call(t.Context(), to, "none", nil); !errors.Is(err, ErrUnreachable) || !errors.Is(err, rpc.ErrNoMethod) {
				t.Errorf("Call() of an unknown method on %s = %v, want ErrUnreachable and ErrNoMethod", to, err)
			}
		}
		big := bytes.Repeat([]byte("x"), 1<<20)
		if got, err := a.Call(t.Context(), "b", "echo", big); err != nil || len(got) != len(big)+2 {
			t.Errorf("Call() with 1 MiB returned %d bytes, %v, want the echo", len(got), err)
		}
		n.Partition("a", "b")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := a.Call(ctx, "b", "echo", []byte("x")); !errors.Is(err, ErrUnreachable) {
			t.Errorf("Call() over a cut link = %v, want ErrUnreachable", err)
		}
		n.Heal()
		time.Sleep(10 * time.Second) // until the HTTP/2 pings have timed out
		if _, err := a.Call(t.Context(), "b", "echo", []byte("x")); err != nil {
			t.Errorf("Call() over the healed link = %v, want nil", err)
		}
	})
}

func TestLayersCarryRaft(t *testing.T) {
	withPortPair(t, func(t *testing.T, n *sim.Network, a, b *Port) {
		lost := make(chan string, 1)
		near := a.Open(7, func(string) {})
		far := b.Open(7, func(peer string) { lost <- peer })
		defer near.Close()
		defer far.Close()
		conn, err := near.Dial("b/i", time.Second)
		if err != nil {
			t.Fatal(err)
		}
		accepted, err := far.Accept()
		if err != nil {
			t.Fatal(err)
		}
		if _, err := conn.Write([]byte("hi")); err != nil {
			t.Fatal(err)
		}
		got := make([]byte, 2)
		if _, err := io.ReadFull(accepted, got); err != nil || string(got) != "hi" {
			t.Fatalf("read %q, %v, want hi", got, err)
		}
		for address, want := range map[raft.ServerAddress]verdict{"b/old": verdictWrongNode} {
			if _, err := near.Dial(address, time.Second); err == nil || !strings.Contains(err.Error(), want.explain()) {
				t.Errorf("Dial(%s) = %v, want an error containing %q", address, err, want)
			}
		}
		if _, err := a.Open(8, func(string) {}).Dial("b/i", time.Second); err == nil || !strings.Contains(err.Error(), verdictShardClosed.explain()) {
			t.Errorf("Dial() for a shard that is not open = %v, want shardClosed", err)
		}
		_ = near.Close()
		if _, err := accepted.Read(got); err == nil {
			t.Error("the connection is still open after its layer was closed")
		}
		if peer := <-lost; peer != "a/i" {
			t.Errorf("lost was called with %q, want a/i", peer)
		}
		if _, err := near.Accept(); err == nil {
			t.Error("Accept() on a closed layer succeeded, want an error")
		}
		// The same shard can be opened again.
		again := a.Open(7, func(string) {})
		defer again.Close()
		if _, err := again.Dial("b/i", time.Second); err != nil {
			t.Error(err)
		}
		// Replicas can call each other outside Raft.
		var rpcErr *CallError
		if _, err := again.Call(t.Context(), "b/i", []byte("x")); !errors.As(err, &rpcErr) {
			t.Errorf("Call() without a handler = %v, want a CallError", err)
		}
		far.Serve(func(_ context.Context, from string, request []byte) ([]byte, error) {
			return append([]byte(from+":"), request...), nil
		})
		if got, err := again.Call(t.Context(), "b/i", []byte("x")); err != nil || string(got) != "a/i:x" {
			t.Errorf("Call() = %q, %v, want a/i:x", got, err)
		}
		if _, err := again.Call(t.Context(), "b/old", []byte("x")); !errors.As(err, &rpcErr) {
			t.Errorf("Call() to another incarnation = %v, want a CallError", err)
		}
		_ = far.Close()
		if _, err := again.Call(t.Context(), "b/i", []byte("x")); !errors.As(err, &rpcErr) {
			t.Errorf("Call() to a closed layer = %v, want a CallError", err)
		}
	})
}

// Only append connections are returned by AcceptAppends.
func TestAppendsUseSeparateConnections(t *testing.T) {
	withPortPair(t, func(t *testing.T, _ *sim.Network, a, b *Port) {
		near, far := a.Open(7, func(string) {}), b.Open(7, func(string) {})
		defer near.Close()
		for reason, c := range map[string]struct {
			dial   func(raft.ServerAddress, time.Duration) (net.Conn, error)
			accept func() (net.Conn, error)
		}{
			"appends": {near.DialAppends, far.AcceptAppends},
			"others":  {near.Dial, far.Accept},
		} {
			conn, err := c.dial("b/i", time.Second)
			if err != nil {
				t.Fatal(err)
			}
			accepted, err := c.accept()
			if err != nil {
				t.Fatal(err)
			}
			got := make([]byte, len(reason))
			if _, err := conn.Write([]byte(reason)); err != nil {
				t.Fatal(err)
			}
			if _, err := io.ReadFull(accepted, got); err != nil || string(got) != reason {
				t.Errorf("sent %s, but read %q, %v", reason, got, err)
			}
		}
		_ = far.Close()
		if _, err := far.AcceptAppends(); err == nil {
			t.Error("AcceptAppends() on a closed layer succeeded, want an error")
		}
	})
}

func TestNonMembersAreRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := sim.NewNetwork()
		ours, theirs := newAuthority(t), newAuthority(t)
		b := open(t, n, "b", "c", ours.config("b"))
		defer b.Open(1, func(string) {}).Close()
		for reason, p := range map[string]*Port{
			"another CA":           open(t, n, "a", "c", theirs.config("a")),
			"no member":            open(t, n, "x", "c", ours.config("x")),
			"another's name":       open(t, n, "y", "c", ours.config("b")),
			"another cluster's id": open(t, n, "z", "other", ours.config("a")),
		} {
			if p.o.Self == "y/i" {
				p.o.Self = "a/i" // claims to be a, with a certificate for b
			}
			layer := p.Open(1, func(string) {})
			if _, err := layer.Dial("b/i", time.Second); err == nil {
				t.Errorf("%s: Dial() succeeded, want an error", reason)
			}
			layer.Close()
			if _, err := p.Call(t.Context(), "b", "echo", []byte("x")); err == nil && reason != "another's name" {
				t.Errorf("%s: Call() succeeded, want an error", reason)
			}
		}
	})
}

func TestFramesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := sim.NewNetwork()
		a, b := open(t, n, "a", "c", nil), open(t, n, "b", "c", nil)
		near, far := a.Open(1, func(string) {}), b.Open(1, func(string) {})
		defer near.Close()
		defer far.Close()
		for first, want := range map[byte]error{0: errFrame, installSnapshot: nil} {
			conn, err := near.Dial("b/i", time.Second)
			if err != nil {
				t.Fatal(err)
			}
			accepted, err := far.Accept()
			if err != nil {
				t.Fatal(err)
			}
			go func() {
				defer conn.Close()
				_, _ = conn.Write([]byte{first})
				for range 20 {
					if _, err := conn.Write(make([]byte, 1<<20)); err != nil {
						return
					}
				}
			}()
			if _, err = io.Copy(io.Discard, accepted); !errors.Is(err, want) {
				t.Errorf("reading a 20 MiB request of type %d = %v, want %v", first, err, want)
			}
			accepted.Close()
		}
	})
}

// Pipelined appends may exceed frameLimit before any response.
func TestAppendConnectionsHaveNoRequestLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := sim.NewNetwork()
		near, far := open(t, n, "a", "c", nil).Open(1, func(string) {}), open(t, n, "b", "c", nil).Open(1, func(string) {})
		defer near.Close()
		defer far.Close()
		conn, err := near.DialAppends("b/i", time.Second)
		if err != nil {
			t.Fatal(err)
		}
		accepted, err := far.AcceptAppends()
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			defer conn.Close()
			_, _ = conn.Write(make([]byte, 2*frameLimit))
		}()
		if got, err := io.Copy(io.Discard, accepted); err != nil || got != 2*frameLimit {
			t.Errorf("read %d bytes, %v, want twice frameLimit", got, err)
		}
	})
}

func TestMalformedHellosAreRejected(t *testing.T) {
	for _, text := range []string{"", "\x02\x00\x02{}", "\x01\xff\xff{}", "\x01\x00\x02{", "\x01\x00\x02}}"} {
		if h, err := readHello(strings.NewReader(text)); err == nil {
			t.Errorf("readHello(%q) = %+v, want an error", text, h)
		}
	}
	var b bytes.Buffer
	want := hello{Cluster: "c", Shard: 9, From: "a/1", To: "b/2"}
	if err := writeHello(&b, want); err != nil {
		t.Fatal(err)
	}
	if got, err := readHello(&b); err != nil || got != want {
		t.Errorf("readHello() = %+v, %v, want %+v", got, err, want)
	}
}

func TestProbeDetectsClosedPort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := sim.NewNetwork()
		a := open(t, n, "a", "c", nil)
		if err := a.Probe(t.Context(), "b"); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("Probe() without a listener = %v, want ECONNREFUSED", err)
		}
		open(t, n, "b", "c", nil)
		if err := a.Probe(t.Context(), "b"); err != nil {
			t.Errorf("Probe() with a listener = %v, want nil", err)
		}
	})
}

var _ net.Listener = (*Layer)(nil)
