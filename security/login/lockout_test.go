package login

import (
	"fmt"
	"testing"
	"time"
)

func TestLockoutAfterMaxFailures(t *testing.T) {
	var g Lockout
	now := time.Unix(1e9, 0)
	for i := range MaxFailedAttempts {
		if !g.BeginAttempt("a", now.Add(time.Duration(i)*time.Second)) {
			t.Fatalf("guess %d is refused", i)
		}
	}
	now = now.Add(time.Minute)
	if g.BeginAttempt("a", now) || !g.IsLockedOut("a", now) || g.IsLockedOut("b", now) {
		t.Error("want only key a locked out after MaxFailures attempts")
	}
	g.CancelAttempt("a", time.Unix(1e9+3, 0))
	if g.IsLockedOut("a", now) || !g.BeginAttempt("a", now) || g.BeginAttempt("a", now) {
		t.Error("Forgive() did not allow exactly one more attempt")
	}
	if now = now.Add(LockoutWindow); g.IsLockedOut("a", now) {
		t.Error("the lockout did not expire")
	}
}

// A flood of other keys neither lifts a lockout nor exceeds the size limit.
func TestEvictionKeepsLockedOutKeys(t *testing.T) {
	var g Lockout
	now := time.Unix(1e9, 0)
	for i := range 100 {
		for range MaxFailedAttempts {
			g.BeginAttempt(fmt.Sprint("guilty ", i), now)
		}
	}
	for i := range 3 * maxLockoutEntries {
		g.BeginAttempt(fmt.Sprint(i), now.Add(time.Duration(i)*time.Millisecond))
	}
	for i := range 100 {
		if !g.IsLockedOut(fmt.Sprint("guilty ", i), now.Add(time.Minute)) {
			t.Errorf("locked-out key %d was evicted", i)
		}
	}
	if len(g.failures) > maxLockoutEntries {
		t.Errorf("the table has %d keys, want at most maxEntries", len(g.failures))
	}
}

func TestKnownClientIsUnaffectedByOtherClients(t *testing.T) {
	var g Lockout
	g.RecordResult("192.0.2.7", "otto", false)
	if g.IsKnownClient("192.0.2.7", "otto") {
		t.Error("the client is known before its first login")
	}
	g.RecordResult("192.0.2.7", "otto", true)
	for range 100 {
		g.RecordResult("203.0.113.66", "otto", false)
	}
	if !g.IsKnownClient("192.0.2.7", "otto") || g.IsKnownClient("203.0.113.66", "otto") {
		t.Error("failures from another client changed which clients are known")
	}
	g.RecordResult("192.0.2.7", "otto", false)
	if !g.IsKnownClient("192.0.2.7", "otto") {
		t.Error("the client was forgotten after one failure")
	}
	if g.RecordResult("192.0.2.7", "otto", false); g.IsKnownClient("192.0.2.7", "otto") {
		t.Error("the client is still known after two failures")
	}
	for i := range maxLockoutEntries + 10 {
		g.RecordResult(fmt.Sprint(i), "x", true)
	}
	if len(g.knownClients) > maxLockoutEntries {
		t.Errorf("%d clients are known, want at most maxEntries", len(g.knownClients))
	}
}
