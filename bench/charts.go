package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"

	"quorumta/bench/report"
	"quorumta/bench/throughput"
)

// chart is a chart from package report.
type chart interface {
	WriteSVG(w io.Writer) error
}

// writeChart writes a chart to out-NAME.svg. It does nothing if out is empty.
func writeChart(out, name string, d chart) error {
	if out == "" {
		return nil
	}
	f, err := os.Create(out + "-" + name + ".svg")
	if err != nil {
		return fmt.Errorf("draw %s: %w", name, err)
	}
	return errors.Join(d.WriteSVG(f), f.Close())
}

// drawComparison plots the medians as bar charts, and the latency distribution of the first workload.
func drawComparison(out string, r throughput.Report) error {
	return errors.Join(
		writeChart(out, "rate", barChart(r.Medians, "Messages relayed per second", "messages/s", func(r throughput.Result) float64 {
			if r.RelayRate == 0 {
				return r.AcceptRate
			}
			return r.RelayRate
		})),
		writeChart(out, "accept", barChart(r.Medians, "Messages accepted per second", "messages/s", func(r throughput.Result) float64 { return r.AcceptRate })),
		writeChart(out, "p99",
			barChart(r.Medians, "Latency of the reply to the final dot, p99", "ms", func(r throughput.Result) float64 { return r.Latency.P99 })),
		writeChart(out, "cpu", barChart(r.Medians, "CPU time per message, all nodes", "ms", throughput.Result.CPU)),
		drawLatencies(out, r.Results),
	)
}

// barChart returns a bar chart of one metric, with a group per workload and a bar per subject.
func barChart(medians []throughput.Result, title, unit string, metric func(throughput.Result) float64) report.BarChart {
	b := report.BarChart{Title: title, YLabel: unit}
	for _, m := range medians {
		if !slices.Contains(b.Groups, m.Workload.String()) {
			b.Groups = append(b.Groups, m.Workload.String())
		}
		if !slices.Contains(b.Names, m.Subject) {
			b.Names = append(b.Names, m.Subject)
		}
	}
	slices.Sort(b.Names)
	for range b.Groups {
		b.Values = append(b.Values, slices.Repeat([]float64{-1}, len(b.Names)))
	}
	for _, m := range medians {
		b.Values[slices.Index(b.Groups, m.Workload.String())][slices.Index(b.Names, m.Subject)] = metric(m)
	}
	return b
}

// drawLatencies plots, for the first workload and over all rounds, the percentage of messages whose end-of-data
// latency exceeded each value.
func drawLatencies(out string, rs []throughput.Result) error {
	l := report.LineChart{
		Title:  "Latency of the reply to the final dot, " + rs[0].Workload.String(),
		XLabel: "latency, ms", YLabel: "of 100 messages", LogX: true, LogY: true,
	}
	counts := map[string]map[float64]int64{}
	for _, r := range rs {
		if r.Workload.Size != rs[0].Workload.Size || r.Workload.Sessions != rs[0].Workload.Sessions ||
			r.Workload.PerConnection != rs[0].Workload.PerConnection ||
			r.Workload.Share != rs[0].Workload.Share || r.Workload.Variant != rs[0].Workload.Variant ||
			r.Workload.DeferredPercent != rs[0].Workload.DeferredPercent {
			continue
		}
		if counts[r.Subject] == nil {
			counts[r.Subject] = map[float64]int64{}
		}
		for _, b := range r.Histogram {
			counts[r.Subject][b.UpTo] += b.Count
		}
	}
	for _, name := range sortedKeys(counts) {
		l.Series = append(l.Series, report.Series{Name: name, Points: tailPercentages(counts[name])})
	}
	return writeChart(out, "latency", l)
}

// tailPercentages returns, for each histogram bound, the percentage of samples above it.
func tailPercentages(counts map[float64]int64) []report.Point {
	var total int64
	for _, n := range counts {
		total += n
	}
	var points []report.Point
	left := total
	for _, bound := range sortedKeys(counts) {
		left -= counts[bound]
		if left > 0 {
			points = append(points, report.Point{X: bound, Y: 100 * float64(left) / float64(total)})
		}
	}
	return points
}

// sortedKeys returns the keys of m in ascending order.
func sortedKeys[K cmp.Ordered, V any](m map[K]V) []K { return slices.Sorted(maps.Keys(m)) }
