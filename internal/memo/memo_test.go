package memo

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// counted is a cache of strings that counts its computations.
type counted struct {
	Cache[string, string]
	computed int
}

// get requests a key after a garbage collection.
func (c *counted) get(slot, key string) *string {
	runtime.GC()
	v, _ := c.GetInSlot(slot, key, func() (*string, error) {
		c.computed++
		return new(key), nil
	})
	return v
}

func (c *counted) expect(t *testing.T, when string, want int) {
	t.Helper()
	if c.computed != want {
		t.Fatalf("%s: %d computations, want %d", when, c.computed, want)
	}
}

func TestValueLivesWhileRequestedOrUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &counted{}
		for range 5 {
			c.get("", "a")
			time.Sleep(keepAlivePeriod - time.Second)
		}
		c.expect(t, "while it is requested", 1)
		used := c.get("", "a")
		time.Sleep(3 * keepAlivePeriod)
		c.get("", "a")
		c.expect(t, "while it is used", 1)
		runtime.KeepAlive(used)
		c.get("", "a")
		c.expect(t, "after its last use", 2)
	})
}

func TestSlotHoldsOnlyItsNewestValue(t *testing.T) {
	c := &counted{}
	c.get("table", "first")
	c.get("other", "unrelated")
	c.get("table", "second")
	c.get("table", "second")
	c.get("other", "unrelated")
	c.expect(t, "for the newest values", 3)
	c.get("table", "first")
	c.expect(t, "for the replaced value", 4)
}

func TestErrorsAreNotCachedAndCallersShareOneComputation(t *testing.T) {
	var c Cache[int, string]
	if _, err := c.Get(1, func() (*string, error) { return nil, os.ErrClosed }); !errors.Is(err, os.ErrClosed) || len(c.entries) > 0 {
		t.Fatalf("Get() fails with %v and leaves %d entries", err, len(c.entries))
	}
	computed := 0
	var callers sync.WaitGroup
	for range 8 {
		callers.Go(func() {
			_, _ = c.Get(1, func() (*string, error) {
				runtime.Gosched()
				computed++
				return new("value"), nil
			})
		})
	}
	callers.Wait()
	if computed != 1 {
		t.Errorf("%d computations, want 1", computed)
	}
}

func TestResultsDropTheLeastRecentlyUsed(t *testing.T) {
	var r Results
	computed := map[int]int{}
	derive := func(key int) { Derive(&r, key, func() int { computed[key]++; return key }) }
	for key := range maxResults + 1 {
		derive(key)
		derive(0)
	}
	derive(1)
	if computed[0] != 1 || computed[1] != 2 {
		t.Errorf("computations by key: %v, want 1 for 0 and 2 for 1", computed)
	}
}

func TestDigestFollowsEditsThatKeepSizeAndTime(t *testing.T) {
	path := filepath.Join(t.TempDir(), "table")
	seen := map[Digest]bool{}
	var store Store
	for _, text := range []string{"a", "b", "c"} {
		if err := errors.Join(os.WriteFile(path, []byte(text), 0o600), os.Chtimes(path, time.Time{}, time.Unix(1, 0))); err != nil {
			t.Fatal(err)
		}
		digest, err := store.FileDigest(path)
		if err != nil || seen[digest] {
			t.Fatalf("the content %q has an earlier digest, or the error %v", text, err)
		}
		seen[digest] = true
	}
}
