package state

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"quorumta/queue/event"
	"quorumta/queue/state/keys"
)

// noteStore applies events about shared entries.
type noteStore struct{ MemoryRows }

func (s *noteStore) apply(e event.Event) Result {
	r, _ := applyEntryEvent(&s.MemoryRows, &s.MemoryRows, e, time.UnixMilli(1_700_000_000_000).UTC())
	return r
}

// fill adds entries with the key prefix until not even the smallest one fits.
func (s *noteStore) fill(prefix string, mode event.Budget) {
	n := 0
	for size := event.MaxEntryValueBytes; size > 0; size /= 2 {
		for s.apply(&event.EntrySet{Key: fmt.Sprintf("%s%05d", prefix, n), Value: strings.Repeat("x", size), Budget: mode}) == Applied {
			n++
		}
	}
}

// usage returns what the entries cost, and fails the test if the stored usage differs.
func (s *noteStore) usage(t *testing.T) EntryUsage {
	t.Helper()
	usage, want, got := EntryUsage{}, map[string]uint64{}, map[string]uint64{}
	EachEntry(&s.MemoryRows, "", func(n Entry) bool {
		usage.Charge(AccountOf(n.Key), 0, n.Cost())
		return true
	})
	for a, bytes := range usage {
		if readEntryTotals(&s.MemoryRows).budgeted {
			want[usageKey(a)] = bytes
		}
	}
	s.Scan([]byte{keys.Usage}, []byte{keys.Usage + 1}, func(k, row []byte) bool {
		got[string(k)] = decodeRow(k, row, describeUsageRow).bytes
		return true
	})
	if !maps.Equal(got, want) {
		t.Fatalf("stored usage = %#v, want %#v", got, want)
	}
	return usage
}

// However many applications and classes have used up their budgets, the next one can still write.
func TestFullBudgetsBlockNobodyElse(t *testing.T) {
	var s noteStore
	prefixes := []string{"learnt/", "mta-sts/", "tls-rpt/", "warm-up/", "unknown/"}
	for i := range 10 {
		prefixes = append(prefixes, fmt.Sprintf("suppressed/app%d/", i), fmt.Sprintf("webhook/app%d/", i))
	}
	for _, prefix := range append(prefixes, "audit/", "suspend/") {
		s.fill(prefix, event.BudgetOwn)
		a := AccountOf(prefix)
		used, least := s.usage(t)[a], a.Limit()
		if a.Application != "" && a.Application != "app0" {
			least = a.Class.Budget().Guaranteed
		}
		if used > a.Limit() || used+200 < least {
			t.Errorf("%s could use %d bytes, want %d to %d", prefix, used, least, a.Limit())
		}
	}
	for _, class := range []EntryClass{ClassSuppressions, ClassWebhooks} {
		if b, used := class.Budget(), s.usage(t)[EntryAccount{Class: class}]; used > b.Total+6*b.Guaranteed {
			t.Errorf("%s use %d bytes, want at most the total and the guarantees of the late applications", b.Name, used)
		}
	}
	for mode, want := range []Result{event.BudgetShared: Full, event.BudgetOwn: Full, event.BudgetExempt: Applied} {
		if got := s.apply(&event.EntrySet{Key: "suppressed/app0/another", Value: "value", Budget: event.Budget(mode)}); got != want {
			t.Errorf("adding to a full budget in mode %d = %s, want %s", mode, got, want)
		}
	}
}

// An application that filled the store before format version 11 keeps its entries, but cannot add any.
func TestStoreIsOverBudgetAtUpgrade(t *testing.T) {
	var s noteStore
	s.fill("suppressed/news/", event.BudgetShared)
	news := AccountOf("suppressed/news/")
	before := s.usage(t)[news]
	if before <= news.Limit() || s.apply(&event.EntrySet{Key: "suspend/login/news", Reason: "it sends in a loop"}) != Full {
		t.Fatalf("the application uses %d bytes, want more than its budget and no room for operators", before)
	}
	large := strings.Repeat("y", event.MaxEntryValueBytes)
	for _, step := range []struct {
		key, value string
		want       Result
	}{
		{"suppressed/news/new", "", Full}, {"suspend/login/news", large, Applied}, {"audit/other/1", large, Applied},
		{"suppressed/shop/a", large, Applied}, {"suppressed/news/new", "", Full}, {"suppressed/news/00000", large, Applied},
		{"suppressed/news/00001", large[1:], Applied}, {"suppressed/news/00001", large, Full},
	} {
		if got := s.apply(&event.EntrySet{Key: step.key, Value: step.value, Budget: event.BudgetOwn}); got != step.want {
			t.Errorf("writing %d bytes to %s = %s, want %s", len(step.value), step.key, got, step.want)
		}
	}
	if after := s.usage(t)[news]; after != before-1 {
		t.Errorf("the application has %d bytes, want %d", after, before-1)
	}
	for n := 0; s.usage(t)[news] > news.Limit()-100; n++ {
		s.apply(&event.EntryDeleted{Key: fmt.Sprintf("suppressed/news/%05d", n)})
	}
	if got := s.apply(&event.EntrySet{Key: "suppressed/news/new", Budget: event.BudgetOwn}); got != Applied {
		t.Errorf("adding an entry within the budget again = %s, want Applied", got)
	}
}

// The stored usage always matches the entries, in any mix of old and new events.
func TestStoredUsageMatchesEntries(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	all := []string{"suppressed/a/1", "suppressed/a/2", "suppressed/b/1", "posted/a/", "webhook//", "suspend/x", "x"}
	var s noteStore
	for range 5000 {
		if key := all[random.IntN(len(all))]; random.IntN(5) < 3 {
			s.apply(&event.EntryDeleted{Key: key})
		} else {
			s.apply(&event.EntrySet{Key: key, Value: strings.Repeat("x", random.IntN(100)), Budget: event.Budget(random.IntN(3))})
		}
		s.usage(t)
	}
}
