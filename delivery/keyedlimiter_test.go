package delivery

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func TestGate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newKeyedLimiter(2, 100)
		enter := func(key string) (func(), bool) { return g.Acquire(t.Context(), key) }
		var inside []func()
		for range 2 {
			leave, ok := enter("slow")
			if !ok {
				t.Fatal("Enter() failed below the limit")
			}
			inside = append(inside, leave)
		}
		start := time.Now()
		if _, ok := enter("slow"); ok || time.Since(start) != slotWait {
			t.Errorf("the third Enter() returned after %v, want failure after gateWait", time.Since(start))
		}
		if _, ok := enter("slow"); ok || time.Since(start) != slotWait {
			t.Error("Enter() did not fail at once after an earlier wait had timed out")
		}
		other, ok := enter("other")
		if !ok {
			t.Fatal("Enter() failed for a different key")
		}
		other()
		inside[0]()
		third, ok := enter("slow")
		if !ok {
			t.Fatal("Enter() failed after a slot was released")
		}
		time.AfterFunc(slotWait/2, inside[1])
		fourth, ok := enter("slow")
		if !ok {
			t.Fatal("Enter() did not wait for a slot that was released in time")
		}
		third()
		fourth()
		if len(g.keys) != 0 {
			t.Error("the gate still has entries after all callers left")
		}
	})
}

// A busy machine does not cause mail for a fast key to be turned away. A key that has become slow is waited
// for only once.
func TestFastKeysAreWaitedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newKeyedLimiter(1, 100)
		enter := func() (func(), bool) { return g.Acquire(t.Context(), "fast") }
		leave, _ := enter()
		leave()
		leave, _ = enter()
		time.AfterFunc(10*slotWait, leave)
		if _, ok := enter(); !ok {
			t.Fatal("Enter() failed for a fast key whose holder was briefly slow")
		}
		start := time.Now()
		for range 3 {
			if _, ok := enter(); ok || time.Since(start) != fastThreshold {
				t.Errorf("Enter() = %v after %v, want false after one fastThreshold in total", ok, time.Since(start))
			}
		}
	})
}

// When many fast keys become slow at once, as in a resolver outage, their waits do not add up.
func TestManyFastKeysBecomeSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newKeyedLimiter(1, 100)
		const keys = 10
		for i := range keys {
			leave, _ := g.Acquire(t.Context(), fmt.Sprint(i))
			leave()
			g.Acquire(t.Context(), fmt.Sprint(i)) // never leaves
		}
		start := time.Now()
		for i := range keys {
			if _, ok := g.Acquire(t.Context(), fmt.Sprint(i)); ok {
				t.Fatal("Enter() succeeded although the key's only slot is taken")
			}
		}
		if elapsed := time.Since(start); elapsed > fastThreshold+keys*slotWait {
			t.Errorf("the calls took %v, want at most fastThreshold plus gateWait per key", elapsed)
		}
	})
}

// However many keys are slow, known fast keys enter at once, and others as soon as a slot is free.
func TestManySlowKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newKeyedLimiter(2, 10)
		enter := func(key string) (func(), bool) { return g.Acquire(t.Context(), key) }
		if leave, ok := enter("fast"); ok {
			leave()
		}
		var inside []func()
		start := time.Now()
		for i := range 1000 {
			if leave, ok := enter(fmt.Sprint("slow", i)); ok {
				inside = append(inside, leave)
			}
		}
		if len(inside) != 10 || time.Since(start) != slotWait {
			t.Errorf("%d callers entered in %v, want 10 in one gateWait", len(inside), time.Since(start))
		}
		time.Sleep(2 * fastThreshold)
		inside[0]()
		if inside[0], _ = enter("another"); inside[0] == nil {
			t.Fatal("Enter() failed after a slot was released")
		}
		start = time.Now()
		if _, ok := enter("new"); ok {
			t.Error("Enter() admitted a new key although the gate is full")
		}
		leave, ok := enter("fast")
		if !ok || time.Since(start) > 0 {
			t.Fatalf("Enter() of a fast key = %v after %v, want true at once", ok, time.Since(start))
		}
		time.Sleep(2 * fastThreshold)
		leave() // the key is now slow
		if _, ok := enter("fast"); ok {
			t.Error("Enter() still treats the key as fast")
		}
		inside[1]()
		if leave, ok = enter("new"); !ok {
			t.Fatal("Enter() failed after a slot was released")
		}
		leave()
		if _, ok = enter("new"); !ok {
			t.Error("Enter() failed for a new key that had left quickly")
		}
	})
}

func TestFastKeysAreBounded(t *testing.T) {
	g := newKeyedLimiter(1, 1)
	for i := range 2 * maxFastKeys {
		leave, ok := g.Acquire(t.Context(), fmt.Sprint(i))
		if !ok {
			t.Fatal("Enter() failed on an empty gate")
		}
		leave()
	}
	if len(g.fastKeys) != maxFastKeys {
		t.Errorf("%d fast keys are remembered, want maxFastKeys", len(g.fastKeys))
	}
}
