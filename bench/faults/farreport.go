package faults

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"text/tabwriter"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/load"
)

// zoneReport is the result of a zone failure scenario.
type zoneReport struct {
	Rate   float64     `json:"rate"`
	Phases []zonePhase `json:"phases"`
	// FailoverSeconds is the seconds from the fault until another zone first delivered mail of the failed zone. It is
	// negative if that did not happen.
	FailoverSeconds float64 `json:"takeover_s"`
	// DrainSeconds is the seconds from the end of the load until all mail was delivered.
	DrainSeconds float64         `json:"drained_s"`
	Elections    []election      `json:"elections"`
	Verdict      harness.Verdict `json:"verdict"`
	// Differences counts replicas that differ from the others of their shard.
	Differences int `json:"differences"`

	startedAt, injectedAt, healedAt, equal, ended time.Time
}

// zonePhase is the experience of one client group before, during or after the fault.
type zonePhase struct {
	Clients string  `json:"clients"`
	Name    string  `json:"phase"`
	Seconds float64 `json:"seconds"`
	// Acknowledged, Refused (4xx) and Other count messages by outcome. Latencies run from the end of DATA to
	// the reply, in milliseconds. Gap is the longest time without a 250, in seconds. Refusal latencies exclude
	// messages sent early in the phase, because a message in progress at a partition is refused only after
	// submit_wait.
	Acknowledged int64   `json:"acknowledged"`
	Refused      int64   `json:"refused"`
	Other        int64   `json:"other"`
	P50          float64 `json:"p50_ms"`
	P99          float64 `json:"p99_ms"`
	RefusedP50   float64 `json:"refused_p50_ms"`
	RefusedMax   float64 `json:"refused_max_ms"`
	Gap          float64 `json:"longest_gap_s"`
	// Replies counts the refusals by reply.
	Replies map[string]int `json:"replies,omitempty"`
}

// clientGroup is a set of clients that use the same nodes.
type clientGroup struct {
	Name    string
	targets []string
	records []load.Record // written by one goroutine at a time, read after the load
}

// acknowledgedRecords returns the records of acknowledged messages, by ID.
func acknowledgedRecords(groups []clientGroup) map[string]load.Record {
	all := map[string]load.Record{}
	for _, g := range groups {
		for _, r := range g.records {
			if r.Class == load.Acknowledged {
				all[r.ID] = r
			}
		}
	}
	return all
}

// computePhases fills r.Phases by assigning each record to the phase in which its outcome became known.
func (r *zoneReport) computePhases(groups []clientGroup) {
	for _, g := range groups {
		for _, p := range []struct {
			name     string
			from, to time.Time
		}{{"before", r.startedAt, r.injectedAt}, {"during", r.injectedAt, r.healedAt}, {"catching up", r.healedAt, r.equal}, {"after", r.equal, r.ended}} {
			if p.to.Sub(p.from) > time.Millisecond {
				r.Phases = append(r.Phases, summarizePhase(g, p.name, p.from, p.to))
			}
		}
	}
}

// partitionDetectionTime is the time after which a partitioned zone must have noticed the partition.
const partitionDetectionTime = 5 * time.Second

// summarizePhase summarizes the records of g whose outcome falls between from and to.
func summarizePhase(g clientGroup, name string, from, to time.Time) zonePhase {
	p := zonePhase{Clients: g.Name, Name: name, Seconds: to.Sub(from).Seconds(), Replies: map[string]int{}}
	var latencies, refused []float64
	last := from
	gap := func(at time.Time) {
		p.Gap = max(p.Gap, at.Sub(last).Seconds())
		last = at
	}
	for _, r := range g.records {
		if r.At.Before(from) || !r.At.Before(to) {
			continue
		}
		ms := float64(r.LatencyMicros) / 1000
		switch r.Class {
		case load.Acknowledged:
			p.Acknowledged++
			latencies = append(latencies, ms)
			gap(r.At)
		case load.Transient:
			p.Refused++
			p.Replies[fmt.Sprintf("%s: %d %s", r.Stage, r.Code, r.Reply)]++
			if r.SentAt.IsZero() || r.SentAt.Sub(from) > partitionDetectionTime {
				refused = append(refused, ms)
			}
		default:
			p.Other++
		}
	}
	gap(to)
	p.P50 = percentile(latencies, 50)
	p.P99 = percentile(latencies, 99)
	p.RefusedP50 = percentile(refused, 50)
	p.RefusedMax = percentile(refused, 100)
	return p
}

// percentile returns the given percentile of values, or 0 if there are none. It sorts values.
func percentile(values []float64, hundredths int) float64 {
	if len(values) == 0 {
		return 0
	}
	slices.Sort(values)
	return values[min(len(values)-1, len(values)*hundredths/100)]
}

// judge compares the replicas with each other, and the acknowledged mail with the delivered mail.
func (r *zoneReport) judge(ctx context.Context, t *harness.Trial) (err error) {
	queryCtx, cancel := context.WithTimeout(ctx, zoneQueryTimeout)
	defer cancel()
	r.Differences, err = t.CountDivergentReplicas(queryCtx)
	if err != nil {
		return err
	}
	r.Verdict, err = t.Judge(queryCtx)
	return err
}

// UnexplainedElections returns the number of elections without a known cause.
func (r zoneReport) UnexplainedElections() int {
	n := 0
	for _, e := range r.Elections {
		if e.Cause == "" {
			n++
		}
	}
	return n
}

// OK reports whether the delivery guarantees held, the replicas agree, and every election has a cause.
func (r zoneReport) OK() bool {
	return r.Verdict.OK() && r.Differences == 0 && r.UnexplainedElections() == 0
}

// Print writes tables and the verdict.
func (r zoneReport) Print(w io.Writer) error {
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(t, "clients of\tphase\ts\t250/s\tdot p50 ms\tp99\t4xx\tp50 ms\tmax\tother\tlongest without 250, s\t")
	for _, p := range r.Phases {
		fmt.Fprintf(t, "%s\t%s\t%.0f\t%.0f\t%.0f\t%.0f\t%d\t%.0f\t%.0f\t%d\t%.2f\t\n", p.Clients, p.Name, p.Seconds, float64(p.Acknowledged)/p.Seconds,
			p.P50, p.P99, p.Refused, p.RefusedP50, p.RefusedMax, p.Other, p.Gap)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	for _, p := range r.Phases {
		for _, reply := range slices.Sorted(maps.Keys(p.Replies)) {
			fmt.Fprintf(w, "%s, %s, %d times: %s\n", p.Clients, p.Name, p.Replies[reply], reply)
		}
	}
	for _, e := range r.Elections {
		fmt.Fprintln(w, e)
	}
	fmt.Fprintf(w, "failover after %.2f s, all mail delivered %.1f s after the load ended, %d replicas differ, %d unexplained elections\n",
		r.FailoverSeconds, r.DrainSeconds, r.Differences, r.UnexplainedElections())
	return r.Verdict.Print(w)
}
