package report

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"quorumta/bench/throughput"
)

// The names of the subjects in a comparison.
const (
	clusterSubject  = "quorumta-3"
	postfixSubject  = "postfix"
	baselineSubject = "floor"
)

// The labels (throughput.Workload.Variant) of the variants of the reference workload.
const (
	plainRelay = ""
	fixedRate  = "equal load"
	withPolicy = "rules and logins"
	allChecks  = "everything on"
)

const (
	clusterNodes      = 3
	referenceSessions = 50
	// usableCores is what the capacity projection assumes for a node: two cores, less a reserve of one third.
	usableCores = 2 * 2.0 / 3
)

var (
	// variantNames holds the manual's names for the labels.
	variantNames = map[string]string{fixedRate: "fixed rate", withPolicy: "policy and AUTH", allChecks: "all checks"}

	chartSessions    = []int{1, 10, referenceSessions, 200, 1000}
	capacityVariants = []string{plainRelay, withPolicy, allChecks}
)

// standardWorkload returns the workload of 10 KB messages on long-lived connections.
func standardWorkload(sessions int, variant string) throughput.Workload {
	return throughput.Workload{Size: 10_000, Sessions: sessions, PerConnection: 100, Variant: variant}
}

// checkWorkloads returns an error if a workload that the manual quotes was not measured against Postfix.
func (r *Reports) checkWorkloads() error {
	quoted := r.throughput.workloads()
	for _, sessions := range chartSessions {
		quoted = append(quoted, standardWorkload(sessions, plainRelay))
	}
	for _, variant := range capacityVariants {
		quoted = append(quoted, standardWorkload(referenceSessions, variant))
	}
	return errors.Join(r.throughput.checkCompared(quoted), r.disks.checkCompared(r.disks.workloads()))
}

func (c Comparison) checkCompared(workloads []throughput.Workload) error {
	for _, workload := range workloads {
		if len(c.ratios(workload, postfixSubject)) == 0 {
			return fmt.Errorf("%q has no comparison with Postfix for %s", c.Provenance.Command, workload)
		}
	}
	return nil
}

// workloads returns the workloads in the order in which they ran.
func (c Comparison) workloads() (workloads []throughput.Workload) {
	for _, m := range throughput.Medians(c.Results) {
		workloads = append(workloads, m.Workload)
	}
	return slices.Compact(workloads)
}

// medians returns a subject's medians for a workload, or the zero value if it has none.
func (c Comparison) medians(workload throughput.Workload, subject string) throughput.Result {
	for _, m := range throughput.Medians(c.Results) {
		if m.Workload == workload && m.Subject == subject {
			return m
		}
	}
	return throughput.Result{}
}

// ratios returns the cluster's speed relative to base in each round, in ascending order.
func (c Comparison) ratios(workload throughput.Workload, base string) []float64 {
	return slices.Sorted(slices.Values(throughput.Speeds(c.Results, workload, clusterSubject, base)))
}

func median(sorted []float64) float64 { return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2 }

// section describes the run, and has a table with one row per workload.
func (c Comparison) section() string {
	headings := []string{
		"Size × sessions", "Messages/s", "× Postfix", "Latency p50, p99 (ms)", "Postfix latency (ms)", "CPU per message (ms)", "Write amplification",
	}
	hasBaseline := slices.ContainsFunc(c.Results, func(r throughput.Result) bool { return r.Subject == baselineSubject })
	if hasBaseline {
		headings = append(headings, "× baseline")
	}
	t := newMarkdownTable(1, headings...)
	ahead := 0
	workloads := c.workloads()
	for _, workload := range workloads {
		ours := c.medians(workload, clusterSubject)
		theirs := c.medians(workload, postfixSubject)
		ratios := c.ratios(workload, postfixSubject)
		row := []string{workloadName(workload), formatInteger(ours.RelayRate), formatSpread(ratios), formatLatency(ours), formatLatency(theirs),
			fmt.Sprintf("%.2f", ours.CPU()), fmt.Sprintf("%.1f", ours.Written())}
		if hasBaseline {
			row = append(row, formatMedian(c.ratios(workload, baselineSubject)))
		}
		t.add(row...)
		if median(ratios) > 1 {
			ahead++
		}
	}
	return joinParagraphs(describeRuns(*c.Provenance), t.String(),
		fmt.Sprintf("The cluster is ahead of Postfix in %d of these %d workloads. Its median latency is higher than Postfix's in %d.",
			ahead, len(workloads), c.countSlowerReplies()))
}

// countSlowerReplies returns the number of workloads in which the cluster's median latency is higher than Postfix's.
func (c Comparison) countSlowerReplies() (count int) {
	for _, workload := range c.workloads() {
		if c.extraLatency(workload) > 0 {
			count++
		}
	}
	return count
}

// worstLatencyWorkload returns the workload in which the cluster's median latency exceeds Postfix's the most.
func (c Comparison) worstLatencyWorkload() throughput.Workload {
	return slices.MaxFunc(c.workloads(), func(a, b throughput.Workload) int { return cmp.Compare(c.extraLatency(a), c.extraLatency(b)) })
}

// extraLatency returns the cluster's median latency minus Postfix's, in milliseconds.
func (c Comparison) extraLatency(workload throughput.Workload) float64 {
	return c.medians(workload, clusterSubject).Latency.P50 - c.medians(workload, postfixSubject).Latency.P50
}

func workloadName(workload throughput.Workload) string {
	name := fmt.Sprintf("%s × %d", throughput.FormatSize(int64(workload.Size)), workload.Sessions)
	if workload.PerConnection == 1 {
		name += ", reconnecting"
	}
	if workload.DeferredPercent > 0 {
		name += fmt.Sprintf(", %d%% deferred", workload.DeferredPercent)
	}
	if workload.Variant != "" {
		name += ", " + cmp.Or(variantNames[workload.Variant], workload.Variant)
	}
	return name
}

func formatMedian(sorted []float64) string {
	if len(sorted) == 0 {
		return noValue
	}
	return fmt.Sprintf("%.2f", median(sorted))
}

// formatSpread formats the median, and the range if there are several values.
func formatSpread(sorted []float64) string {
	if len(sorted) < 2 {
		return formatMedian(sorted)
	}
	return fmt.Sprintf("%.2f (%.2f to %.2f)", median(sorted), sorted[0], sorted[len(sorted)-1])
}

func formatLatency(r throughput.Result) string {
	return fmt.Sprintf("%.1f, %s", r.Latency.P50, formatInteger(r.Latency.P99))
}

// throughputHeadline summarizes the reference workload and the single session.
func (r *Reports) throughputHeadline() string {
	c := r.throughput
	reference := standardWorkload(referenceSessions, plainRelay)
	return fmt.Sprintf("Three nodes that share %s relay %s messages per second (10 KB each, %d sessions). That is %.1f times the throughput of Postfix; with one session, the ratio is %.1f.",
		describeCPUs(*c.Provenance), formatInteger(c.medians(reference, clusterSubject).RelayRate), referenceSessions,
		median(c.ratios(reference, postfixSubject)), median(c.ratios(standardWorkload(1, plainRelay), postfixSubject)))
}

// chart returns a Mermaid chart of throughput by the number of sessions.
func (r *Reports) chart() string {
	const axisStep = 200
	var labels []string
	rates := map[string][]string{}
	highest := 0.0
	for _, sessions := range chartSessions {
		labels = append(labels, fmt.Sprintf(`"%d"`, sessions))
		for _, subject := range []string{clusterSubject, postfixSubject} {
			rate := r.throughput.medians(standardWorkload(sessions, plainRelay), subject).RelayRate
			rates[subject] = append(rates[subject], fmt.Sprintf("%.0f", rate))
			highest = max(highest, rate)
		}
	}
	return fmt.Sprintf("```"+`mermaid
xychart-beta
    title "10 KB messages: three quorumta nodes (bars) and Postfix (line)"
    x-axis "Concurrent sessions" [%s]
    y-axis "Messages per second" 0 --> %.0f
    bar [%s]
    line [%s]
`+"```", strings.Join(labels, ", "), math.Ceil(highest/axisStep)*axisStep, strings.Join(rates[clusterSubject], ", "), strings.Join(rates[postfixSubject], ", "))
}

// cpuMillis returns the CPU time that all nodes together spend on a message.
func (r *Reports) cpuMillis(variant string) float64 {
	return r.throughput.medians(standardWorkload(referenceSessions, variant), clusterSubject).CPU()
}

func (r *Reports) cpuPerNode(variant string) string {
	return fmt.Sprintf("%.1f ms", r.cpuMillis(variant)/clusterNodes)
}

// capacityTable projects the throughput of larger clusters. The rate per node is rounded down to a multiple of ten.
func (r *Reports) capacityTable() string {
	t := newMarkdownTable(0, "Nodes", "Plain relay (messages/s)", "With policy and AUTH", "With all checks")
	for _, nodes := range []int{3, 5, 9, 15} {
		row := []string{formatInteger(nodes)}
		for _, variant := range capacityVariants {
			perNode := int(usableCores * 1000 / r.cpuMillis(variant))
			row = append(row, formatInteger(perNode/10*10*nodes))
		}
		t.add(row...)
	}
	return t.String()
}
