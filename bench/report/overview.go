package report

import (
	"fmt"
	"math"
	"strings"
)

// quorumLossEvents are the availability events in which two of three machines are down or cut off.
var quorumLossEvents = []string{"first-site", "power", "reboots", "two-paused", "partition"}

// overview returns what the README says that the cluster gains over two Postfix servers.
func (r *Reports) overview() string {
	off, _ := r.availability.bySetting()
	cluster, pair := off.total("disk")
	destroyed := fmt.Sprintf("With one disk destroyed, quorumta lost %s of %s messages and Postfix lost %s.",
		formatInteger(cluster.Lost), formatInteger(cluster.Sent), formatInteger(pair.Lost))
	failover := fmt.Sprintf("In every failover test, delivery resumed within %.1f s.", r.worstFailover())
	sum := sumRounds(r.faults)
	injected := fmt.Sprintf("Under power cuts, hung disks, partitions and other faults, %s, and there were %s duplicates.",
		describeLoss(sum), formatInteger(sum.Duplicates))
	return strings.Join([]string{destroyed, failover, injected}, " ")
}

// overviewRefusals returns the README's refusals without a quorum. It counts those of the patient client, and has the
// pair's figure from the runs without the fallback queue.
func (runs availabilityRuns) overviewRefusals() string {
	off, on := runs.bySetting()
	installed, pair := off.total(quorumLossEvents...)
	fallback, _ := on.total(quorumLossEvents...)
	return fmt.Sprintf("In such outages, a client that never retries was refused %s of %s times, or %s times with the fallback queue; Postfix refused it %s times.",
		formatInteger(installed.RefusedWithLongTimeout), formatInteger(installed.Sent),
		formatInteger(fallback.RefusedWithLongTimeout), formatInteger(pair.RefusedWithLongTimeout))
}

// overviewRates compares the latency in the least favorable workload, and the throughput with one session and with many.
func (r *Reports) overviewRates() string {
	c := r.throughput
	worst := c.worstLatencyWorkload()
	latency := fmt.Sprintf("In the least favorable workload, the median `250` takes %.0f ms instead of %.0f ms.",
		c.medians(worst, clusterSubject).Latency.P50, c.medians(worst, postfixSubject).Latency.P50)
	single := median(c.ratios(standardWorkload(1, plainRelay), postfixSubject))
	many := median(c.ratios(standardWorkload(referenceSessions, plainRelay), postfixSubject))
	rates := fmt.Sprintf("Throughput is %.1f times that of one tuned Postfix with a single SMTP session, and %.1f times with %d sessions.",
		single, many, referenceSessions)
	return latency + " " + rates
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
