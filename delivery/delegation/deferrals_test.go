package delegation

import (
	"log/slog"
	"math/rand/v2"
	"testing"
	"time"
)

// simulatedNode reports the attempts of a leader whose helper always gets through.
type simulatedNode struct {
	*Causes
	now    time.Time
	random *rand.Rand
}

func newSimulatedNode(seed uint64) *simulatedNode {
	n := &simulatedNode{now: time.Unix(1e9, 0), random: rand.New(rand.NewPCG(seed, 0))}
	table := &Table{Now: func() time.Time { return n.now }, Log: slog.New(slog.DiscardHandler)}
	n.Causes = table.NewCauses(func() {})
	return n
}

// run makes attempts of which a share is deferred, and returns how many it took to start a delegation, or 0.
func (n *simulatedNode) run(attempts int, interval time.Duration, share float64) int {
	f := Failure{Cause: Cause{Domain: "x.example"}, Stage: Transaction, Sporadic: true, Deferral: true, Sticky: true}
	for i := range attempts {
		n.now = n.now.Add(interval)
		if n.random.Float64() >= share {
			n.RecordOwnDelivery(n.now, n.now)
			n.RecordSuccess(f.Cause.Domain)
			continue
		}
		n.RecordFailure(f)
		n.CountDeferral(f)
		if n.RecordHelp(f, "n2") {
			return i + 1
		}
	}
	return 0
}

func TestRandomDeferralsStartNoDelegation(t *testing.T) {
	for _, x := range []struct {
		attempts int
		interval time.Duration
		share    float64
	}{
		{500_000, time.Millisecond, 0.05},
		{100_000, 300 * time.Millisecond, 0.02},
		{5000, time.Minute, 0.02},
	} {
		n := newSimulatedNode(1)
		n.run(1, x.interval, 0)
		if at := n.run(x.attempts, x.interval, x.share); at != 0 {
			t.Errorf("%+v: attempt %d has started a delegation", x, at)
		}
	}
}

func TestHealthyPeriodDoesNotHideAFault(t *testing.T) {
	for share, limit := range map[float64]int{1: 8, 0.6: 100} {
		for seed := range uint64(50) {
			n := newSimulatedNode(seed)
			n.run(2000, time.Millisecond, 0)
			if n.run(limit, time.Millisecond, share) == 0 {
				t.Errorf("seed %d: no delegation after %d attempts, of which %g fail", seed, limit, share)
			}
		}
	}
}

func TestTwoDeferralsSufficeWithoutRecentDeliveries(t *testing.T) {
	n := newSimulatedNode(1)
	n.run(100, time.Second, 0)
	n.now = n.now.Add(idleTTL)
	if at := n.run(10, time.Second, 1); at != 2 {
		t.Errorf("attempt %d has started the delegation, want the second", at)
	}
}
