package wire

import (
	"context"
	"errors"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/test/sim"
)

// A removed member loses its connections in both directions, and is rejected until it is added again.
func TestRemovedMemberIsDisconnectedUntilReadded(t *testing.T) {
	withPortPair(t, func(t *testing.T, n *sim.Network, a, b *Port) {
		all := map[string]string{"a": "a:1", "b": "b:1"}
		near, far := a.Open(7, func(string) {}), b.Open(7, func(string) {})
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
		call := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			_, err := a.Call(ctx, "b", "echo", []byte("x"))
			return err
		}
		if err := call(); err != nil {
			t.Fatal(err)
		}
		b.SetMembers(map[string]string{"b": "b:1"})
		if _, err := accepted.Read(make([]byte, 1)); err == nil {
			t.Error("the removed member's connection is still open on this side")
		}
		if _, err := conn.Read(make([]byte, 1)); err == nil {
			t.Error("the removed member's connection is still open on its side")
		}
		if err := call(); !errors.Is(err, ErrUnreachable) {
			t.Errorf("Call() from a removed member = %v, want ErrUnreachable", err)
		}
		if _, err := near.Dial("b/i", time.Second); err == nil {
			t.Error("Dial() from a removed member succeeded, want an error")
		}
		if _, err := b.Call(t.Context(), "a", "echo", []byte("x")); !errors.Is(err, ErrUnreachable) {
			t.Errorf("Call() to a removed member = %v, want ErrUnreachable", err)
		}
		if _, err := far.Dial("a/i", time.Second); err == nil {
			t.Error("Dial() to a removed member succeeded, want an error")
		}
		b.SetMembers(all)
		if err := call(); err != nil {
			t.Errorf("Call() after adding it again = %v, want nil", err)
		}
		if _, err := near.Dial("b/i", time.Second); err != nil {
			t.Errorf("Dial() after adding it again = %v, want nil", err)
		}
	})
}

// A member that has moved is dialed at its new address.
func TestMovedMemberIsDialedAtNewAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := sim.NewNetwork()
		a, b := open(t, n, "a", "c", nil), open(t, n, "b", "c", nil)
		if got, err := a.Call(t.Context(), "b", "echo", []byte("x")); err != nil || string(got) != "a:x" {
			t.Fatalf("Call() = %q, %v, want a:x", got, err)
		}
		moved := map[string]string{"a": "a:1", "b": "b2:1"}
		a.SetMembers(moved)
		if _, err := a.Call(t.Context(), "b", "echo", []byte("x")); !errors.Is(err, ErrUnreachable) {
			t.Errorf("Call() after the move = %v, want ErrUnreachable", err)
		}
		maps.Copy(moved, map[string]string{"b": "b:1"})
		a.SetMembers(moved)
		if _, err := a.Call(t.Context(), "b", "echo", []byte("x")); err != nil {
			t.Error(err)
		}
		synctest.Wait() // until b has seen the old connection close
		if len(b.members.open) != 1 {
			t.Errorf("b tracks %d connections, want 1", len(b.members.open))
		}
	})
}

// A handler receives the caller's incarnation, and non-members get an error.
func TestHandlerReceivesCallerID(t *testing.T) {
	withPortPair(t, func(t *testing.T, n *sim.Network, a, b *Port) {
		for _, p := range []*Port{a, b} {
			p.Handle("who", func(ctx context.Context, _ string, _ []byte) ([]byte, error) {
				return []byte(CallerID(ctx)), nil
			})
		}
		for _, to := range []string{"a", "b"} {
			if got, err := a.Call(t.Context(), to, "who", nil); err != nil || string(got) != "a/i" {
				t.Errorf("CallerID() = %q, %v, want a/i", got, err)
			}
		}
		b.SetMembers(map[string]string{"b": "b:1"})
		if _, err := a.Call(t.Context(), "b", "who", nil); !errors.Is(err, ErrUnreachable) {
			t.Errorf("Call() from a non-member = %v, want ErrUnreachable", err)
		}
		b.SetMembers(map[string]string{"a": "a:1", "b": "b:1"})
		a.o.Cluster = "other"
		if _, err := a.Call(t.Context(), "b", "who", nil); !errors.Is(err, ErrNotMember) {
			t.Errorf("Call() from another cluster = %v, want ErrForeign", err)
		}
	})
}
