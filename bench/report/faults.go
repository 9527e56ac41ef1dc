package report

import (
	"fmt"
	"slices"
	"strings"

	"quorumta/bench/faults"
	"quorumta/bench/harness"
)

// faultLabel is a fault with its description in a table.
type faultLabel struct{ fault, text string }

var selectedFaults = []faultLabel{
	{"power-one", "A leader loses power and all unsynced writes."},
	{"disk-fails", "A leader's writes fail."},
	{"disk-hangs", "A leader's writes hang."},
	{"disk-slow", "A leader's disk does 20 writes per second."},
	{"pause-often", "A leader is paused repeatedly."},
	{"cut-deaf", "A leader can send but not receive."},
	{"loss", "10% of packets between nodes are lost."},
	{"rolling-restart", "The nodes are restarted in turn."},
	{"submitted-again", "Clients miss 1,000 replies and resubmit to other nodes while two leaders are killed."},
	{"kill-all", "All nodes get SIGKILL and restart."},
	{"kill-majority", "Two nodes are down for 55% of the round."},
	{"power-all", "All nodes lose power for 55% of the round."},
}

var failoverFaults = []faultLabel{{"kill-leader", "Killed"}, {"pause-leader", "Paused"}, {"cut-off", "Partitioned"}}

var oneNodeFaults = []faultLabel{
	{"node-firewalled", "A firewall resets its connections."},
	{"node-blackholed", "A firewall drops its packets."},
	{"node-resolver-down", "Its DNS resolver is unreachable."},
	{"node-nxdomain", "Its DNS resolver finds no domain."},
	{"node-lookup-fails", "A router cannot read a file."},
	{"node-ca-bundle", "Its CA bundle lacks the next hop's issuer."},
	{"node-lmtp-down", "Its LMTP server stops."},
	{"node-refused", "The smarthost refuses it."},
	{"node-refused-witness", "The same, with two nodes and a witness."},
	{"node-refused-upgrade", "The same, during a rolling upgrade."},
}

// rowsByFault merges the rounds of all runs.
func rowsByFault(runs []FaultRun) map[string]faults.SummaryRow {
	var reports []faults.Report
	for _, run := range runs {
		reports = append(reports, run.Report)
	}
	rows := map[string]faults.SummaryRow{}
	for _, row := range faults.Summarize(reports...) {
		rows[row.Fault] = row
	}
	return rows
}

// sumRounds adds up the counters that the manual quotes.
func sumRounds(runs []FaultRun) (sum faults.SummaryRow) {
	for _, row := range rowsByFault(runs) {
		sum.Rounds += row.Rounds
		sum.FailedRounds += row.FailedRounds
		sum.Acknowledged += row.Acknowledged
		sum.Lost += row.Lost
		sum.Permanent += row.Permanent
		sum.Unexpected += row.Unexpected
		sum.Duplicates += row.Duplicates
		sum.UnexplainedDuplicates += row.UnexplainedDuplicates
		sum.Differences += row.Differences
	}
	return sum
}

// describeLoss states how much mail was lost. It claims that none was only if all rounds passed, because the mail
// of an aborted round is not checked.
func describeLoss(sum faults.SummaryRow) string {
	if sum.FailedRounds > 0 {
		return fmt.Sprintf("%s failed, and at least %s of the %s acknowledged messages were lost",
			formatInteger(sum.FailedRounds), formatInteger(sum.Lost), formatInteger(sum.Acknowledged))
	}
	return fmt.Sprintf("none of the %s acknowledged messages was lost", formatInteger(sum.Acknowledged))
}

// describeFaultRuns states how the runs were made, and whether the guarantees held.
func describeFaultRuns(runs []FaultRun) string {
	var records []harness.Provenance
	var settings []string
	for _, run := range runs {
		records = append(records, run.Provenance)
		settings = append(settings, fmt.Sprintf("%d nodes at %g messages/s in rounds of %g seconds", run.Nodes, run.Rate, run.RoundSeconds))
	}
	sum := sumRounds(runs)
	text := fmt.Sprintf("The runs covered %d faults, on %s. **In %s rounds, %s.** ",
		len(rowsByFault(runs)), joinDistinct(settings), formatInteger(sum.Rounds), describeLoss(sum))
	if sum.FailedRounds > 0 {
		text += fmt.Sprintf("There were %d 5xx replies, %d deliveries of rejected messages, %d diverged replicas and %d duplicates that were not recorded as in doubt.",
			sum.Permanent, sum.Unexpected, sum.Differences, sum.UnexplainedDuplicates)
	} else {
		text += fmt.Sprintf("No message got a 5xx reply, no rejected message was delivered, and no replicas diverged. Every duplicate (%s in total) was recorded as in doubt.", formatInteger(sum.Duplicates))
	}
	return joinParagraphs(describeRuns(records...), text, listExceptions(runs))
}

// listExceptions lists the rounds that failed or were skipped.
func listExceptions(runs []FaultRun) string {
	var lines []string
	for _, run := range runs {
		for _, result := range run.Results {
			switch {
			case result.SkipReason != "":
				lines = append(lines, fmt.Sprintf("- `%s` was skipped with seed %d.", result.Fault, run.Seed))
			case !result.OK():
				lines = append(lines, fmt.Sprintf("- `%s` failed with seed %d.", result.Fault, run.Seed))
			}
		}
	}
	return strings.Join(lines, "\n")
}

func (r *Reports) faultsSection() string {
	var notes, oldCommits []string
	if n := rowsByFault(r.faults)["remote-closes"].Duplicates; n > 0 {
		notes = append(notes, fmt.Sprintf("A next hop that deliberately disconnected after the end of DATA caused %s of the duplicates.", formatInteger(n)))
	}
	for _, run := range r.faults {
		if run.OldCommit != "" {
			oldCommits = append(oldCommits, "`"+run.OldCommit+"`")
		}
	}
	if len(oldCommits) > 0 {
		notes = append(notes, "The rolling upgrades started from "+joinDistinct(oldCommits)+".")
	}
	return joinParagraphs(describeFaultRuns(r.faults), strings.Join(notes, " "))
}

// faultTable returns a Markdown table of the acceptance gap and the failover time for each of selectedFaults.
func (r *Reports) faultTable() string {
	rows := rowsByFault(r.faults)
	t := newMarkdownTable(2, "Fault", "Description", "Gap", "Failover")
	for _, label := range selectedFaults {
		row := rows[label.fault]
		t.add("`"+label.fault+"`", label.text, formatTimes(row.Gap), formatTimes(row.Failover))
	}
	return t.String()
}

// oneNodeTable returns a Markdown table of the failover time and the duplicates for each of oneNodeFaults that was
// run.
func (r *Reports) oneNodeTable() string {
	rows := rowsByFault(r.faults)
	t := newMarkdownTable(2, "Fault", "Description", "Another node delivered after", "Duplicates")
	for _, label := range oneNodeFaults {
		if row, ok := rows[label.fault]; ok {
			t.add("`"+label.fault+"`", label.text, formatTimes(row.Failover), formatInteger(row.Duplicates))
		}
	}
	return t.String()
}

// failoverSection has one row for each way to fail and each number of shards led.
func (r *Reports) failoverSection() string {
	anonymous := map[int][]FaultRun{}
	authenticated := map[int][]FaultRun{}
	var shardCounts []int
	for _, run := range r.failover {
		group := anonymous
		if run.Login {
			group = authenticated
		}
		group[run.LedShards] = append(group[run.LedShards], run)
		shardCounts = append(shardCounts, run.LedShards)
	}
	slices.Sort(shardCounts)
	shardCounts = slices.Compact(shardCounts)
	t := newMarkdownTable(1, "Leader", "Shards led", "Wait", "Wait, authenticated", "Delivery resumes")
	for _, label := range failoverFaults {
		for _, shards := range shardCounts {
			without := rowsByFault(anonymous[shards])[label.fault]
			with := rowsByFault(authenticated[shards])[label.fault]
			both := rowsByFault(slices.Concat(anonymous[shards], authenticated[shards]))[label.fault]
			t.add(label.text, formatInteger(shards), formatTimes(without.Wait), formatTimes(with.Wait), formatTimes(both.Failover))
		}
	}
	return joinParagraphs(describeFaultRuns(r.failover), t.String())
}

// formatTimes formats the median and the worst time.
func formatTimes(t faults.Quantiles) string {
	if t.Count == 0 {
		return noValue
	}
	return fmt.Sprintf("%.2f / %.2f", t.Median, t.Worst)
}
