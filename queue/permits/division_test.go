package permits

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"quorumta/mail"
)

// Nodes report arbitrary demands in any order, some without a demand as older versions do, and some responses are
// lost. The grants in use stay within the limit, and all of it is granted once the demands stop changing.
func TestAnyDemandsStayWithinLimitAndUseIt(t *testing.T) {
	for seed := range uint64(200) {
		random, now := rand.New(rand.NewPCG(seed, 1)), time.Now()
		limit, reports := 1+random.IntN(8), make([]usageReport, 2+random.IntN(5))
		l := ledger{complete: true, keys: map[string]map[string]*holder{}}
		wanted, connections := 0, 0
		for step := range 600 {
			i, settling := random.IntN(len(reports)), step >= 500
			if settling {
				i = step % len(reports)
			}
			r := &reports[i]
			r.Key, r.Limit, r.RemainingMillis = "site", limit, leaseDuration.Milliseconds()
			if !settling && random.IntN(4) == 0 {
				r.Wanted, r.UsesRates, r.Demand = random.IntN(limit+1), random.IntN(2) == 0, randomDemand(random)
			}
			if !settling {
				now = now.Add(time.Duration(random.IntN(50)) * time.Millisecond)
			}
			if g, _ := l.grant(fmt.Sprint(i), *r, len(reports), now); settling || random.IntN(10) > 0 {
				r.Connections, r.Share, r.Active = g.Connections, g.Share, g.Connections
			}
			share := 0.0
			wanted, connections = 0, 0
			for _, r := range reports {
				wanted, connections, share = wanted+r.Wanted, connections+r.Connections, share+r.Share
			}
			if connections > limit || !(share <= 1+1e-6) {
				t.Fatalf("seed %d, step %d: %d of %d connections and %v of the rates are in use", seed, step, connections, limit, share)
			}
		}
		// A node without mail gets nothing while another has a backlog.
		if connections != min(limit, wanted) && !slices.ContainsFunc(reports, func(r usageReport) bool { return r.Demand.Idle }) {
			t.Errorf("seed %d: %d connections are granted, with %d wanted and a limit of %d", seed, connections, wanted, limit)
		}
	}
}

func randomDemand(random *rand.Rand) demandReport {
	switch random.IntN(5) {
	case 0:
		return demandReport{}
	case 1:
		return Demand{}.report()
	}
	d := Demand{Waiting: true, Priority: mail.Priority(random.IntN(3) - 1), Brief: random.IntN(2) == 0}
	d.BacklogPriority = d.Priority - mail.Priority(random.IntN(2))
	for i := range random.IntN(4) {
		d.Backlogs[i] = uint32(i + 1)
	}
	return d.report()
}
