package failover

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
	"time"

	"quorumta/policy/providers"
)

// addresses returns n addresses: two of each family per host.
func addresses(n int) (list []Address) {
	for i := range n {
		at := fmt.Sprintf([]string{"[2001:db8::%d]:25", "192.0.2.%d:25"}[i/2%2], i+1)
		list = append(list, Address{Name: fmt.Sprint("mx", i/4), AddrPort: netip.MustParseAddrPort(at)})
	}
	return list
}

// randomTry returns a try that can follow a connection to a at level.
func randomTry(r *rand.Rand, a Address, level, weakest TLSLevel) Try {
	t := Try{Address: a, Level: level}
	if r.IntN(2) == 0 {
		t.Fault, t.WeakestLevel, t.SameTurn = NoSession, weakest, level > Best
		if level < Plaintext {
			t.Fault += Fault(r.IntN(4))
		}
		return t
	}
	t.Recipients, t.Deferred, t.Rejected, t.InDoubt = 2, r.IntN(2), r.IntN(2), r.IntN(10) == 0
	if t.Deferred > 0 && r.IntN(5) == 0 {
		t.SiteWideClass = providers.Class{Scope: providers.ScopeIP, Action: providers.Slow}
	}
	return t
}

func TestAttemptsKeepTheInvariants(t *testing.T) {
	for seed := range uint64(5000) {
		r := rand.New(rand.NewPCG(seed, 0))
		h := &History{Addresses: addresses(1 + r.IntN(12)), Age: time.Duration(r.IntN(2)), PlaintextAfter: 1}
		at, level, weakest := h.Addresses[0], Best, TLSLevel(r.IntN(3))
		for more := true; more; {
			if h.count(func(t *Try) bool { return t.Address == at && t.Level == level }) > 0 {
				t.Fatalf("seed %d: %v is tried twice at level %d", seed, at, level)
			}
			try := randomTry(r, at, level, weakest)
			h.Tries = append(h.Tries, try)
			step, bad := Next(h), ""
			more = step.Action == LowerTLS || step.Action == OtherAddress
			switch {
			case more && try.InDoubt:
				bad = "resends a message that is in doubt"
			case step.Level > weakest:
				bad = "violates the TLS policy"
			case step.Level == Plaintext && try.Fault != TLSRefused && (try.Fault != HandshakeFailed || h.Age < h.PlaintextAfter):
				bad = "does not wait for TLS to recover"
			case step.Action == Bounce && (try.Rejected == 0 || level > Best || h.count((*Try).isTransaction) > trustedSessions):
				bad = "bounces mail that may be deliverable"
			case step.Action == Defer && len(h.Tries) < min(len(h.Addresses), maxTransactions) &&
				h.count(func(t *Try) bool { return t.InDoubt || t.SiteWideClass.Action != "" }) == 0:
				bad = "leaves an address untried"
			}
			if bad != "" {
				t.Fatalf("seed %d: %+v %s after %+v", seed, step, bad, h.Tries)
			}
			if level = step.Level; step.Action == OtherAddress {
				at = step.Addresses[r.IntN(len(step.Addresses))]
			}
		}
	}
}

func TestOtherFamilyAndOtherHostsComeBeforeSimilarAddresses(t *testing.T) {
	all := addresses(8)
	h := &History{Addresses: all}
	var order []int
	for step := (Step{Action: OtherAddress, Addresses: all}); step.Action == OtherAddress; step = Next(h) {
		at := step.Addresses[max(0, slices.IndexFunc(step.Addresses, func(a Address) bool { return !slices.Contains(step.LastResort, a) }))]
		h.Tries = append(h.Tries, Try{Address: at, Recipients: 1, Deferred: 1})
		order = append(order, slices.Index(all, at))
	}
	if want := []int{0, 2, 4, 6, 1}; !slices.Equal(order, want) {
		t.Errorf("addresses were tried in the order %v, want %v", order, want)
	}
}
