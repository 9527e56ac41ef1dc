package wire

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/test/sim"
)

// runJoinPort runs a port that handles join requests with f.
func runJoinPort(t *testing.T, n *sim.Network, ca *authority, f func(context.Context, []byte) ([]byte, error)) {
	t.Helper()
	p, err := New(Options{
		Self: "a/i", Cluster: "c", Listen: "a:1", Members: map[string]string{"a": "a:1", "b": "b:1"},
		TLS: ca.config("a"), Join: f, CA: ca.Leaf.Raw,
		Network: n.Host("a"), Log: slog.New(slog.DiscardHandler), Meter: noop.NewMeterProvider().Meter(""),
	})
	if err != nil {
		t.Fatal(err)
	}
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
}

// A node without a certificate joins knowing only the CA's digest, and never sends its request to another
// server.
func TestJoinVerifiesPinnedCAAndToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, ca := sim.NewNetwork(), newAuthority(t)
		var queried atomic.Int32
		runJoinPort(t, n, ca, func(_ context.Context, request []byte) ([]byte, error) {
			queried.Add(1)
			if string(request) != "secret" {
				return nil, errors.New("the token is not known")
			}
			return []byte("welcome"), nil
		})
		pin := sha256.Sum256(ca.Leaf.Raw)
		host := n.Host("new")
		resp, err := Join(t.Context(), host, "a:1", pin, []byte("secret"))
		if err != nil || string(resp) != "welcome" {
			t.Fatalf("Join() = %q, %v, want welcome", resp, err)
		}
		var no *JoinError
		start := time.Now()
		if _, err := Join(t.Context(), host, "a:1", pin, []byte("guess")); !errors.As(err, &no) || no.Text != "the token is not known" {
			t.Errorf("Join() with a wrong token = %v, want a JoinError", err)
		}
		if elapsed := time.Since(start); elapsed < joinDelay {
			t.Errorf("a wrong token was rejected after %v, want at least joinDelay", elapsed)
		}
		queried.Store(0)
		other := sha256.Sum256(newAuthority(t).Leaf.Raw)
		if _, err := Join(t.Context(), host, "a:1", other, []byte("secret")); err == nil || !strings.Contains(err.Error(), "another cluster") {
			t.Errorf("Join() with another CA's digest = %v, want an error about another cluster", err)
		}
		if _, err := Join(t.Context(), host, "a:1", pin, make([]byte, maxJoinRequest+1)); err == nil {
			t.Error("Join() with an oversized request succeeded, want an error")
		}
		if queried.Load() != 0 {
			t.Error("the server received a request that should not have been sent")
		}
		if _, err := Join(t.Context(), host, "b:1", pin, []byte("secret")); err == nil {
			t.Error("Join() without a listener succeeded, want an error")
		}
	})
}

// A port without Options.Join rejects join requests, and all other protocols require a certificate.
func TestOnlyEnabledJoinsSkipClientCertificate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, ca := sim.NewNetwork(), newAuthority(t)
		open(t, n, "b", "c", ca.config("b"))
		if _, err := Join(t.Context(), n.Host("new"), "b:1", sha256.Sum256(ca.Leaf.Raw), []byte("secret")); err == nil {
			t.Error("Join() at a port without Options.Join succeeded, want an error")
		}
		runJoinPort(t, n, ca, func(context.Context, []byte) ([]byte, error) { return nil, nil })
		for _, protocols := range [][]string{{joinProtocol, callProtocol}, {callProtocol}, {raftProtocol}, nil} {
			conn, err := n.Host("new").Dial(t.Context(), "a:1")
			if err != nil {
				t.Fatal(err)
			}
			secure := tls.Client(conn, &tls.Config{NextProtos: protocols, InsecureSkipVerify: true})
			err = secure.HandshakeContext(t.Context())
			if err == nil {
				_, err = secure.Read(make([]byte, 1)) // in TLS 1.3 the client sees the rejection here
			}
			if err == nil || errors.Is(err, io.EOF) {
				t.Errorf("protocols %q without a certificate: got %v, want a TLS error", protocols, err)
			}
			secure.Close()
		}
	})
}

// Join requests are limited in time, size and concurrency.
func TestJoiningIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, ca := sim.NewNetwork(), newAuthority(t)
		runJoinPort(t, n, ca, func(ctx context.Context, request []byte) ([]byte, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		})
		pin := sha256.Sum256(ca.Leaf.Raw)
		dial := func() net.Conn {
			conn, err := n.Host("new").Dial(t.Context(), "a:1")
			if err != nil {
				t.Fatal(err)
			}
			secure := tls.Client(conn, &tls.Config{NextProtos: []string{joinProtocol}, InsecureSkipVerify: true})
			if err := secure.HandshakeContext(t.Context()); err != nil {
				t.Fatal(err)
			}
			return secure
		}
		long := dial()
		defer long.Close()
		// It may be rejected for its length before it has been written completely.
		_, _ = long.Write(appendFrame(nil, make([]byte, maxJoinRequest+1)))
		if _, err := long.Read(make([]byte, 1)); err == nil {
			t.Error("a request of more than 16 KiB got a response, want the connection closed")
		}
		start := time.Now()
		ended := make(chan error, maxJoins)
		for range maxJoins {
			go func() {
				_, err := Join(t.Context(), n.Host("new"), "a:1", pin, []byte("slow"))
				ended <- err
			}()
		}
		synctest.Wait()
		if _, err := Join(t.Context(), n.Host("new"), "a:1", pin, []byte("fifth")); err == nil || time.Since(start) > time.Second {
			t.Errorf("a join beyond the limit returned after %v with %v, want a prompt error", time.Since(start), err)
		}
		for range maxJoins {
			if err := <-ended; err == nil {
				t.Error("Join() succeeded although the handler timed out")
			}
		}
		if elapsed := time.Since(start); elapsed > 2*joinTimeout {
			t.Errorf("the slow joins took %v, want at most twice joinTimeout", elapsed)
		}
	})
}

func TestJoinFramesAreValidated(t *testing.T) {
	for _, text := range []string{"", "\x00\x00\x00", "\x00\x00\x00\x05abcd", "\xff\xff\xff\xff"} {
		if got, err := readFrame(strings.NewReader(text), 16); err == nil {
			t.Errorf("readFrame(%q) = %q, want an error", text, got)
		}
	}
	if got, err := readFrame(bytes.NewReader(appendFrame(nil, []byte("abc"))), 16); err != nil || string(got) != "abc" {
		t.Errorf("readFrame() = %q, %v, want abc", got, err)
	}
}
