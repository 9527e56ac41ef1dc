package report

import (
	"fmt"
	"math"
	"slices"

	"quorumta/bench/availability"
)

// failureRows assigns each availability event to one row of the README's table.
var failureRows = []struct {
	label  string
	events []string
}{
	{"one server fails", []string{"restart", "kill", "freeze", "disk", "second-site"}},
	{"two of three machines are down or cut off", []string{"first-site", "power", "reboots", "two-paused", "partition"}},
	{"all machines or disks pause", []string{"pause", "all-paused"}},
}

// overview returns the README's comparison with Postfix.
func (r *Reports) overview() string {
	failover := fmt.Sprintf("When a node dies, its queue moves again within %.1f s. The queue of a dead Postfix server waits for its repair.", r.worstFailover())
	sum := sumRounds(r.faults)
	injected := fmt.Sprintf("We also inject power cuts, hung disks, partitions and other faults. In %s rounds, %s.", formatInteger(sum.Rounds), describeLoss(sum))
	return joinParagraphs(r.availability.overviewTable(), failover, r.overviewRates(), injected)
}

// overviewTable returns a table with one value per cell. It counts the refusals of the patient client, and has the
// pair's figures from the runs without the fallback queue.
func (runs availabilityRuns) overviewTable() string {
	off, on := runs.bySetting()
	t := newMarkdownTable(1, "Messages", "quorumta", "With the fallback queue", "Two Postfix servers")
	add := func(label string, value func(availability.Tally) int, events ...string) {
		installed, pair := off.total(events...)
		fallback, _ := on.total(events...)
		t.add(label, formatInteger(value(installed)), formatInteger(value(fallback)), formatInteger(value(pair)))
	}
	lost := func(t availability.Tally) int { return t.Lost }
	add("Accepted, then lost with a destroyed disk", lost, "disk")
	add("Accepted, then lost in any other failure", lost, slices.DeleteFunc(availability.Events(), func(name string) bool { return name == "disk" })...)
	for _, row := range failureRows {
		installed, _ := off.total(row.events...)
		label := fmt.Sprintf("Refused when %s, of %s sent", row.label, formatInteger(installed.Sent))
		add(label, func(t availability.Tally) int { return t.RefusedWithLongTimeout }, row.events...)
	}
	return t.String()
}

// overviewRates compares the throughput with many sessions and with one.
func (r *Reports) overviewRates() string {
	many := standardWorkload(referenceSessions, plainRelay)
	return fmt.Sprintf("With %d SMTP sessions, the cluster relays %s messages of 10 KB per second, which is %.1f times as many as one Postfix. "+
		"With a single session it relays %.1f times as many as Postfix, because each message waits for a second disk.",
		referenceSessions, formatInteger(r.throughput.medians(many, clusterSubject).RelayRate),
		median(r.throughput.ratios(many, postfixSubject)), median(r.throughput.ratios(standardWorkload(1, plainRelay), postfixSubject)))
}

// worstFailover returns the longest time in any failover round until delivery resumed, in seconds.
// The README gives it as an upper bound, so it is rounded up to a tenth.
func (r *Reports) worstFailover() float64 {
	var worst float64
	for _, row := range rowsByFault(r.failover) {
		worst = max(worst, row.Failover.Worst)
	}
	return math.Ceil(worst*10) / 10
}
