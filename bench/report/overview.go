package report

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"quorumta/bench/availability"
	"quorumta/bench/harness"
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

// overview returns what the README says that the cluster gains over two Postfix servers.
func (r *Reports) overview() string {
	off, _ := r.availability.bySetting()
	cluster, pair := off.total("disk")
	destroyed := fmt.Sprintf("With one disk destroyed, quorumta lost %s of %s messages and Postfix lost %s, which were in its queue.",
		formatInteger(cluster.Lost), formatInteger(cluster.Sent), formatInteger(pair.Lost))
	others := slices.DeleteFunc(availability.Events(), func(name string) bool { return name == "disk" })
	cluster, pair = off.total(others...)
	otherwise := fmt.Sprintf("In %d events that left the disks intact, quorumta lost %s of %s and Postfix lost %s.",
		len(others), formatInteger(cluster.Lost), formatInteger(cluster.Sent), formatInteger(pair.Lost))
	cluster, pair = off.total("kill")
	killed := fmt.Sprintf("With one server down for %g s, the slowest of %s messages took %.1f s, against %.1f s with Postfix, whose queue waits for the repair.",
		r.availability[0].OutageSeconds, formatInteger(cluster.Sent), cluster.DelaySeconds, pair.DelaySeconds)
	failover := fmt.Sprintf("In a separate test, delivery resumed within %.1f s in all %s failovers.", r.worstFailover(), formatInteger(sumRounds(r.failover).Rounds))
	sum := sumRounds(r.faults)
	injected := fmt.Sprintf("In %s rounds of power cuts, hung disks, partitions and other faults, %s, and there were %s duplicates.",
		formatInteger(sum.Rounds), describeLoss(sum), formatInteger(sum.Duplicates))
	return "- " + strings.Join([]string{destroyed + " " + otherwise, killed + " " + failover, injected}, "\n- ")
}

// refusalTable returns the README's table of refusals. It counts those of the patient client, and has the pair's figures
// from the runs without the fallback queue.
func (runs availabilityRuns) refusalTable() string {
	off, on := runs.bySetting()
	t := newMarkdownTable(1, "Messages refused when", "Sent", "quorumta", "With the fallback queue", "Two Postfix servers")
	for _, row := range failureRows {
		installed, pair := off.total(row.events...)
		fallback, _ := on.total(row.events...)
		t.add(row.label, formatInteger(installed.Sent), formatInteger(installed.RefusedWithLongTimeout),
			formatInteger(fallback.RefusedWithLongTimeout), formatInteger(pair.RefusedWithLongTimeout))
	}
	return t.String()
}

// overviewRates compares the latency in all workloads, and the throughput with one session and with many.
func (r *Reports) overviewRates() string {
	c := r.throughput
	worst := c.worstLatencyWorkload()
	latency := fmt.Sprintf("The median `250` comes later than from Postfix in %d of %d workloads; at worst it takes %.0f ms instead of %.0f ms, with %s sessions.",
		c.countSlowerReplies(), len(c.workloads()), c.medians(worst, clusterSubject).Latency.P50, c.medians(worst, postfixSubject).Latency.P50, formatInteger(worst.Sessions))
	many := standardWorkload(referenceSessions, plainRelay)
	rates := fmt.Sprintf("Throughput is %.1f times that of one tuned Postfix with a single SMTP session, and %.1f times with %d sessions (%s messages of 10 KB per second).",
		median(c.ratios(standardWorkload(1, plainRelay), postfixSubject)), median(c.ratios(many, postfixSubject)),
		referenceSessions, formatInteger(c.medians(many, clusterSubject).RelayRate))
	return latency + " " + rates
}

// overviewSource names every build and CPU behind the README's figures.
func (r *Reports) overviewSource() string {
	runs := []harness.Provenance{*r.throughput.Provenance, r.habits.Provenance}
	for _, run := range r.availability {
		runs = append(runs, run.Provenance)
	}
	for _, run := range slices.Concat(r.faults, r.failover) {
		runs = append(runs, run.Provenance)
	}
	var commits, machines []string
	for _, run := range runs {
		commits = append(commits, "commit `"+run.Commit+"`")
		machines = append(machines, describeCPUs(run))
	}
	return fmt.Sprintf("The build was %s, and all servers shared %s.", joinDistinct(commits), joinDistinct(machines))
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
