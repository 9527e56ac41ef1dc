package delivery

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func TestGate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGate(2, 100)
		enter := func(key string) (func(), bool) { return g.Enter(t.Context(), key) }
		var inside []func()
		for range 2 {
			leave, ok := enter("slow")
			if !ok {
				t.Fatal("closed")
			}
			inside = append(inside, leave)
		}
		began := time.Now()
		if _, ok := enter("slow"); ok || time.Since(began) != gateWait {
			t.Errorf("the third one after %v", time.Since(began))
		}
		if _, ok := enter("slow"); ok || time.Since(began) != gateWait {
			t.Error("waits again where that was in vain")
		}
		other, ok := enter("other")
		if !ok {
			t.Fatal("one key keeps another waiting")
		}
		other()
		inside[0]()
		third, ok := enter("slow")
		if !ok {
			t.Fatal("no room after one has left")
		}
		time.AfterFunc(gateWait/2, inside[1])
		fourth, ok := enter("slow")
		if !ok {
			t.Fatal("does not wait for a fast key")
		}
		third()
		fourth()
		if len(g.keys) != 0 {
			t.Error("doors are left")
		}
	})
}

// A busy machine turns no mail of a fast key away. One that has become slow is waited for once.
func TestFastKeysAreWaitedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGate(1, 100)
		enter := func() (func(), bool) { return g.Enter(t.Context(), "fast") }
		leave, _ := enter()
		leave()
		leave, _ = enter()
		time.AfterFunc(10*gateWait, leave)
		if _, ok := enter(); !ok {
			t.Fatal("turned away while the one inside takes a little longer")
		}
		began := time.Now()
		for range 3 {
			if _, ok := enter(); ok || time.Since(began) != fastThreshold {
				t.Errorf("let in: %v, after %v", ok, time.Since(began))
			}
		}
	})
}

// When many fast keys become slow at once, as where a resolver fails, their waits do not add up.
func TestManyFastKeysBecomeSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGate(1, 100)
		const keys = 10
		for i := range keys {
			leave, _ := g.Enter(t.Context(), fmt.Sprint(i))
			leave()
			g.Enter(t.Context(), fmt.Sprint(i)) // and stays
		}
		began := time.Now()
		for i := range keys {
			if _, ok := g.Enter(t.Context(), fmt.Sprint(i)); ok {
				t.Fatal("room where somebody is inside")
			}
		}
		if took := time.Since(began); took > fastThreshold+keys*gateWait {
			t.Errorf("others were kept for %v", took)
		}
	})
}

// TestManySlowKeys: however many keys are slow, those that are known to be fast get in
// at once, and others as soon as there is room.
func TestManySlowKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGate(2, 10)
		enter := func(key string) (func(), bool) { return g.Enter(t.Context(), key) }
		if leave, ok := enter("fast"); ok {
			leave()
		}
		var inside []func()
		began := time.Now()
		for i := range 1000 {
			if leave, ok := enter(fmt.Sprint("slow", i)); ok {
				inside = append(inside, leave)
			}
		}
		if len(inside) != 10 || time.Since(began) != gateWait {
			t.Errorf("%d are inside; the others were kept for %v", len(inside), time.Since(began))
		}
		time.Sleep(2 * fastThreshold)
		inside[0]()
		if inside[0], _ = enter("another"); inside[0] == nil {
			t.Fatal("no room after one has left")
		}
		began = time.Now()
		if _, ok := enter("new"); ok {
			t.Error("room for a stranger")
		}
		leave, ok := enter("fast")
		if !ok || time.Since(began) > 0 {
			t.Fatalf("a fast key gets in: %v, after %v", ok, time.Since(began))
		}
		time.Sleep(2 * fastThreshold)
		leave() // fast no more
		if _, ok := enter("fast"); ok {
			t.Error("a key is fast for ever")
		}
		inside[1]()
		if leave, ok = enter("new"); !ok {
			t.Fatal("no room after one has left")
		}
		leave()
		if _, ok = enter("new"); !ok {
			t.Error("a new key is never fast")
		}
	})
}

func TestFastKeysAreBounded(t *testing.T) {
	g := newGate(1, 1)
	for i := range 2 * maxFastKeys {
		leave, ok := g.Enter(t.Context(), fmt.Sprint(i))
		if !ok {
			t.Fatal("closed")
		}
		leave()
	}
	if len(g.fast) != maxFastKeys {
		t.Errorf("%d keys are remembered", len(g.fast))
	}
}
