package published

import (
	"fmt"
	"math"

	"quorumta/bench/internal/availability"
)

// eventsWithoutQuorum names the availability events in which two of the three nodes are down.
var eventsWithoutQuorum = []string{"first-site", "power"}

// overview returns the README's comparison with Postfix.
func (r *Reports) overview() string {
	off, on := r.availability.bySetting()
	ours, theirs := off.total(availability.Events()...)
	oursWithFallback, theirsWithFallback := on.total(availability.Events()...)
	withoutQuorum, _ := off.total(eventsWithoutQuorum...)
	paused, _ := off.total("pause")

	t := newTable(1, "", "quorumta", "Postfix")
	addRates := func(label string, sessions int) {
		w := workload(sessions, plainRelay)
		t.add(label, integer(r.throughput.medians(w, cluster).RelayRate), integer(r.throughput.medians(w, postfix).RelayRate))
	}
	addRates(fmt.Sprintf("10 KB messages per second, %d sessions", referenceSessions), referenceSessions)
	addRates("With one session", 1)
	t.add(fmt.Sprintf("Lost, of %s sent during failures", integer(ours.Sent)), integer(ours.Lost), integer(theirs.Lost))
	t.add("Refused", integer(ours.Refused), integer(theirs.Refused))
	t.add("Refused, with the fallback queue", integer(oursWithFallback.Refused), integer(theirsWithFallback.Refused))
	t.add("A dead server's queue moves again", fmt.Sprintf("within %.1f s", r.worstFailover()), "after its repair")
	return paragraphs(t.String(), fmt.Sprintf("Of the %s refusals, %s occurred while two of the three nodes were down, and %s while all disks paused.",
		integer(ours.Refused), integer(withoutQuorum.Refused), integer(paused.Refused)))
}

// worstFailover returns the longest time in any failover round until delivery resumed, in seconds.
// The README gives it as an upper bound, so it is rounded up to a tenth.
func (r *Reports) worstFailover() float64 {
	var worst float64
	for _, row := range rowsByFault(r.failover) {
		worst = max(worst, row.Takeover.Worst)
	}
	return math.Ceil(worst*10) / 10
}
