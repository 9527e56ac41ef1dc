package lockout

import (
	"fmt"
	"testing"
	"time"
)

func TestGuesses(t *testing.T) {
	var g Table
	now := time.Unix(1e9, 0)
	for i := range Most {
		if !g.May("a", now.Add(time.Duration(i)*time.Second)) {
			t.Fatalf("guess %d is refused", i)
		}
	}
	now = now.Add(time.Minute)
	if g.May("a", now) || !g.Barred("a", now) || g.Barred("b", now) {
		t.Error("one more than allowed, or another one is barred")
	}
	g.Forgive("a", time.Unix(1e9+3, 0))
	if g.Barred("a", now) || !g.May("a", now) || g.May("a", now) {
		t.Error("one that was right counts, or more than one is forgiven")
	}
	if now = now.Add(window); g.Barred("a", now) {
		t.Error("it has no end")
	}
}

// TestTheGuiltyAreRemembered: thousands of others pass meanwhile, and take no more memory.
func TestTheGuiltyAreRemembered(t *testing.T) {
	var g Table
	now := time.Unix(1e9, 0)
	for i := range 100 {
		for range Most {
			g.May(fmt.Sprint("guilty ", i), now)
		}
	}
	for i := range 3 * maxEntries {
		g.May(fmt.Sprint(i), now.Add(time.Duration(i)*time.Millisecond))
	}
	for i := range 100 {
		if !g.Barred(fmt.Sprint("guilty ", i), now.Add(time.Minute)) {
			t.Errorf("number %d is forgotten", i)
		}
	}
	if len(g.failures) > maxEntries {
		t.Errorf("%d are remembered", len(g.failures))
	}
}

func TestKnownAtAnAddress(t *testing.T) {
	var g Table
	g.Tried("192.0.2.7", "otto", false)
	if g.Known("192.0.2.7", "otto") {
		t.Error("known before the first login")
	}
	g.Tried("192.0.2.7", "otto", true)
	for range 100 {
		g.Tried("203.0.113.66", "otto", false)
	}
	if !g.Known("192.0.2.7", "otto") || g.Known("203.0.113.66", "otto") {
		t.Error("guesses of others count, or they are known")
	}
	g.Tried("192.0.2.7", "otto", false)
	if !g.Known("192.0.2.7", "otto") {
		t.Error("one mistake counts as a guess")
	}
	if g.Tried("192.0.2.7", "otto", false); g.Known("192.0.2.7", "otto") {
		t.Error("whoever guesses there is known")
	}
	for i := range maxEntries + 10 {
		g.Tried(fmt.Sprint(i), "x", true)
	}
	if len(g.knownClients) > maxEntries {
		t.Errorf("%d are remembered", len(g.knownClients))
	}
}
