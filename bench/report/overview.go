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
	otherwise := fmt.Sprintf("In %d other events, they lost %s and %s of %s.",
		len(others), formatInteger(cluster.Lost), formatInteger(pair.Lost), formatInteger(cluster.Sent))
	cluster, pair = off.total("kill")
	killed := fmt.Sprintf("With one server down for %g s, the slowest of %s messages took %.1f s, against %.1f s with Postfix, whose queue waits for the repair.",
		r.availability[0].OutageSeconds, formatInteger(cluster.Sent), cluster.DelaySeconds, pair.DelaySeconds)
	failover := fmt.Sprintf("In %s failovers, delivery resumed within %.1f s.", formatInteger(sumRounds(r.failover).Rounds), r.worstFailover())
	sum := sumRounds(r.faults)
	injected := fmt.Sprintf("In %s rounds of power cuts, hung disks, partitions and other faults, %s.", formatInteger(sum.Rounds), describeLoss(sum))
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

// overviewRates compares the latency in all workloads, and the throughput with many sessions and with one.
func (r *Reports) overviewRates() string {
	c := r.throughput
	workloads := c.workloads()
	many := standardWorkload(referenceSessions, plainRelay)
	return fmt.Sprintf("The `250` comes later than from Postfix in %d of %d workloads. "+
		"The cluster's throughput is %.1f times that of one Postfix with a single SMTP session, and %.1f times with %d sessions (%s messages of 10 KB per second).",
		c.countSlowerReplies(), len(workloads), median(c.ratios(standardWorkload(1, plainRelay), postfixSubject)),
		median(c.ratios(many, postfixSubject)), referenceSessions, formatInteger(c.medians(many, clusterSubject).RelayRate))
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
