package sim

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// connect makes a connection from host a to host b.
func connect(t *testing.T, n *Network) (near, far net.Conn) {
	t.Helper()
	l, err := n.Host("b").Listen("b:1")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	near, err = n.Host("a").Dial(t.Context(), "b:1")
	if err != nil {
		t.Fatal(err)
	}
	far, err = l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	return near, far
}

func TestCutLinkDeliversWhenHealed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := NewNetwork()
		near, far := connect(t, n)
		n.Partition("a", "b")
		if _, err := near.Write([]byte("x")); err != nil {
			t.Fatal(err)
		}
		_ = far.SetReadDeadline(time.Now().Add(time.Second))
		if _, err := far.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("Read() over a cut link: error = %v, want a timeout", err)
		}
		n.Heal()
		_ = far.SetReadDeadline(time.Time{})
		got := make([]byte, 1)
		if _, err := io.ReadFull(far, got); err != nil || got[0] != 'x' {
			t.Fatalf("Read() after Heal = %q, %v; want x", got, err)
		}
	})
}

func TestDelayedDataArrivesInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := NewNetwork()
		near, far := connect(t, n)
		n.Delay("b", func(Sent) time.Duration { return time.Second })
		start := time.Now()
		_, _ = near.Write([]byte("1"))
		time.Sleep(300 * time.Millisecond) // of virtual time
		n.Heal()
		_, _ = near.Write([]byte("2"))
		_ = near.Close()
		got, err := io.ReadAll(far)
		if err != nil || string(got) != "12" || time.Since(start) != time.Second {
			t.Errorf("ReadAll() = %q, %v after %s; want 12 after 1s", got, err, time.Since(start))
		}
	})
}

func TestDelayAppliesPerWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := NewNetwork()
		near, far := connect(t, n)
		_, _ = near.Write([]byte("hello"))
		for _, host := range []string{"a", "b"} {
			n.Delay(host, func(s Sent) time.Duration {
				if s.To != host || s.From == host || s.FromListener != (host == "a") || string(s.Opening) != "hello" {
					t.Errorf("Delay callback for %s got %+v, want matching hosts, direction and opening", host, s)
				}
				if string(s.Data) == "late" {
					return time.Second
				}
				return 0
			})
		}
		start := time.Now()
		for _, step := range []struct {
			from, to net.Conn
			text     string
			after    time.Duration
		}{{near, far, "hello", 0}, {near, far, "soon", 0}, {far, near, "late", time.Second}} {
			if step.text != "hello" {
				_, _ = step.from.Write([]byte(step.text))
			}
			got := make([]byte, len(step.text))
			if _, err := io.ReadFull(step.to, got); err != nil || string(got) != step.text || time.Since(start) != step.after {
				t.Errorf("%q, %v after %s, want %q after %s", got, err, time.Since(start), step.text, step.after)
			}
		}
	})
}

// Latency applies in both directions, and data sent before a crash arrives before the reset.
func TestLatencyAppliesToDialsDataAndResets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := NewNetwork()
		n.SetLatency(func(from, to string) time.Duration {
			if from == "a" {
				return 10 * time.Millisecond
			}
			return 30 * time.Millisecond
		})
		start := time.Now()
		since := func(desc string, want time.Duration) {
			t.Helper()
			if got := time.Since(start); got != want*time.Millisecond {
				t.Errorf("%s after %s, want %s", desc, got, want*time.Millisecond)
			}
			start = time.Now()
		}
		near, far := connect(t, n)
		since("connected", 40)
		n.Heal()
		_, _ = near.Write([]byte("x"))
		if _, err := far.Read(make([]byte, 1)); err != nil {
			t.Error(err)
		}
		since("heard", 10)
		_, _ = far.Write([]byte("last words"))
		n.Crash("b")
		got, err := io.ReadAll(near)
		if string(got) != "last words" || !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("ReadAll() = %q, %v; want the last words and ECONNRESET", got, err)
		}
		since("the end", 30)
		if _, err := n.Host("a").Dial(t.Context(), "b:1"); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("Dial() to a crashed host: error = %v, want ECONNREFUSED", err)
		}
		since("refused", 40)
	})
}

func TestMuteAffectsOnlyDialedConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := NewNetwork()
		near, far := connect(t, n)
		n.Mute("a")
		_, _ = near.Write([]byte("x"))
		_ = far.SetReadDeadline(time.Now().Add(time.Second))
		if _, err := far.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("Read() from a muted dialer: error = %v, want a timeout", err)
		}
		n.Heal()
		n.Mute("b")
		_, _ = far.Write([]byte("y"))
		if _, err := near.Read(make([]byte, 1)); err != nil {
			t.Errorf("Read() from a muted listener failed: %v", err)
		}
	})
}

func TestDialOverCutLinkTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := NewNetwork()
		l, _ := n.Host("b").Listen("b:1")
		defer func() { _ = l.Close() }()
		n.Partition("a", "b")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := n.Host("a").Dial(ctx, "b:1"); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("Dial() over a cut link: error = %v, want a timeout", err)
		}
	})
}

func TestCrashResetsAndRefuses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := NewNetwork()
		near, _ := connect(t, n)
		n.Crash("b")
		if _, err := near.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
			t.Fatalf("Read() after the peer crashed: error = %v, want ECONNRESET", err)
		}
		if _, err := n.Host("a").Dial(t.Context(), "b:1"); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Fatalf("Dial() to a crashed host: error = %v, want ECONNREFUSED", err)
		}
	})
}

func TestPausedHostNeitherReadsNorWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := NewNetwork()
		near, far := connect(t, n)
		n.Pause("b")
		if _, err := near.Write([]byte("x")); err != nil {
			t.Fatal(err)
		}
		if _, err := far.Write([]byte("y")); err != nil {
			t.Fatal(err)
		}
		_ = far.SetDeadline(time.Now().Add(time.Second))
		if _, err := far.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("Read() on a paused host: error = %v, want a timeout", err)
		}
		_ = near.SetDeadline(time.Now().Add(time.Second))
		if _, err := near.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("Read() from a paused host: error = %v, want a timeout", err)
		}
		n.Resume("b")
		_ = far.SetDeadline(time.Time{})
		_ = near.SetDeadline(time.Time{})
		for _, c := range []net.Conn{near, far} {
			if _, err := c.Read(make([]byte, 1)); err != nil {
				t.Fatal(err)
			}
		}
	})
}

func TestCrashedIncarnationCannotDial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := NewNetwork()
		l, _ := n.Host("b").Listen("b:1")
		defer func() { _ = l.Close() }()
		old := n.Host("a")
		n.Crash("a")
		if _, err := old.Dial(t.Context(), "b:1"); !errors.Is(err, syscall.ENETDOWN) {
			t.Fatalf("Dial() from a crashed incarnation: error = %v, want ENETDOWN", err)
		}
		if _, err := n.Host("a").Dial(t.Context(), "b:1"); err != nil {
			t.Fatalf("Dial() from the new incarnation failed: %v", err)
		}
	})
}
