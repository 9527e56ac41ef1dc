package published

import (
	"fmt"
	"math"

	"quorumta/bench/internal/availability"
)

// failureRows assigns each availability event to one row of the README's table.
var failureRows = []struct {
	label  string
	events []string
}{
	{"One server fails", []string{"restart", "kill", "freeze", "disk", "second-site"}},
	{"Two of three are down", []string{"first-site", "power", "reboots"}},
	{"Pauses and partitions", []string{"pause", "two-paused", "all-paused", "partition"}},
}

// overview returns the README's comparison with Postfix. The pair's figures are from the runs without the fallback
// queue.
func (r *Reports) overview() string {
	off, on := r.availability.bySetting()
	t := newTable(1, "Refused/lost (sent)", "As installed", "Fallback queue", "Postfix pair")
	for _, row := range failureRows {
		installed, pair := off.total(row.events...)
		fallback, _ := on.total(row.events...)
		t.add(fmt.Sprintf("%s (%s)", row.label, integer(installed.Sent)), refusedAndLost(installed), refusedAndLost(fallback), refusedAndLost(pair))
	}
	installed, pair := off.total(availability.Events()...)
	fallback, _ := on.total(availability.Events()...)
	impatient := fmt.Sprintf("With impatient clients (mostly 10 s), refusals total %s, %s and %s.", integer(installed.Refused), integer(fallback.Refused), integer(pair.Refused))
	failover := fmt.Sprintf("A dead node's queue moves again within %.1f s, Postfix's after repair.", r.worstFailover())
	return paragraphs(t.String(), impatient+" "+failover+" "+r.overviewRates())
}

// refusedAndLost formats the counts of the patient client.
func refusedAndLost(t availability.Tally) string {
	return integer(t.RefusedPatient) + "/" + integer(t.Lost)
}

// overviewRates returns a sentence that compares the throughput with many sessions and with one.
func (r *Reports) overviewRates() string {
	rate := func(sessions int, subject string) string {
		return integer(r.throughput.medians(workload(sessions, plainRelay), subject).RelayRate)
	}
	return fmt.Sprintf("The cluster relays %s messages/s (10 KB) over %d sessions and %s over one; one Postfix, %s and %s.",
		rate(referenceSessions, cluster), referenceSessions, rate(1, cluster), rate(referenceSessions, postfix), rate(1, postfix))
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
