package throughput

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/measure"
)

// Plan describes a comparison in which every kind runs every workload once per round.
type Plan struct {
	// Dir is the parent of the subjects' directories.
	Dir       string
	Kinds     []harness.SubjectKind
	Workloads []Workload
	Rounds    int
	Options
	// Share, if not 0, sets each workload's rate to that fraction of the maximum acceptance rate of the kind named
	// Reference, measured first in each round. This compares latencies at equal load.
	Share     float64
	Reference string
	// FollowUpShare, if not 0, repeats each workload at that fraction of the relay rate just measured for the kind named
	// Of. The first pass saturates the machine; the second shows latency at normal load.
	FollowUpShare float64
	// Logf receives progress messages.
	Logf func(string)
}

// Compare runs the plans in turn, for the first plan's number of rounds. Within a workload, the kinds run back to
// back in random order, so that noise affects all alike. A kind that fails is reported through Logf and omitted
// from that workload. The only error returned is ctx.Err().
func Compare(ctx context.Context, plans ...Plan) ([]Result, error) {
	var all []Result
	for round := range max(1, plans[0].Rounds) {
		for _, p := range plans {
			all = append(all, p.runRound(ctx, round+1)...)
		}
	}
	return all, ctx.Err()
}

// runRound runs every workload once, stopping early if ctx is done.
func (p Plan) runRound(ctx context.Context, round int) (all []Result) {
	for _, c := range p.Workloads {
		if ctx.Err() != nil {
			break
		}
		c, err := p.withOfferedRate(ctx, c)
		if err != nil {
			p.Logf(err.Error())
			continue
		}
		results := p.runAllKinds(ctx, round, c)
		if c, ok := p.followUpWorkload(c, results); ok {
			results = append(results, p.runAllKinds(ctx, round, c)...)
		}
		all = append(all, results...)
	}
	return all
}

// runAllKinds runs the workload for each kind in random order, stopping early if ctx is done.
func (p Plan) runAllKinds(ctx context.Context, round int, c Workload) []Result {
	kinds := slices.Clone(p.Kinds)
	rand.Shuffle(len(kinds), func(i, j int) { kinds[i], kinds[j] = kinds[j], kinds[i] })
	var all []Result
	for _, k := range kinds {
		r, err := p.runOnce(ctx, k, c)
		if ctx.Err() != nil {
			break
		}
		if err != nil {
			p.Logf(fmt.Sprintf("%s, %s: skipped: %v", k.Name, c, err))
			continue
		}
		r.Round = round
		all = append(all, r)
		p.Logf(fmt.Sprintf("round %d, %s, %s: accepted %.0f/s, relayed %.0f/s, dot p50 %.1f ms, p99 %.1f ms, CPU %.2f ms",
			r.Round, c, k.Name, r.AcceptRate, r.RelayRate, r.Latency.P50, r.Latency.P99, r.CPU()))
	}
	return all
}

// followUpWorkload returns the workload at the reduced rate that FollowUpShare requests, given the first pass's results. It
// returns false if there is none.
func (p Plan) followUpWorkload(c Workload, results []Result) (Workload, bool) {
	i := slices.IndexFunc(results, func(r Result) bool { return r.Subject == p.Reference })
	if p.FollowUpShare == 0 || i < 0 {
		return c, false
	}
	c.Share = p.FollowUpShare
	c.Rate = p.FollowUpShare * results[i].RelayRate
	return c, true
}

// withOfferedRate returns c with the rate that Share requests, measuring the reference kind first. Without
// Share it returns c.
func (p Plan) withOfferedRate(ctx context.Context, c Workload) (Workload, error) {
	if p.Share == 0 {
		return c, nil
	}
	i := slices.IndexFunc(p.Kinds, func(k harness.SubjectKind) bool { return k.Name == p.Reference })
	if i < 0 {
		return c, fmt.Errorf("the load is defined as a fraction of the rate of %q, which is not being measured", p.Reference)
	}
	r, err := p.runOnce(ctx, p.Kinds[i], c)
	if err != nil {
		return c, fmt.Errorf("measure the maximum acceptance rate of %s: %w", p.Reference, err)
	}
	c.Rate = p.Share * r.AcceptRate
	p.Logf(fmt.Sprintf("%s accepts %.0f/s; offering %.0f/s to every server", p.Reference, r.AcceptRate, c.Rate))
	return c, nil
}

// runOnce starts a new subject, runs the workload, and removes the subject.
func (p Plan) runOnce(ctx context.Context, k harness.SubjectKind, c Workload) (r Result, err error) {
	hop, err := openHop(p.Hop)
	if err != nil {
		return r, err
	}
	defer hop.Close()
	s, remove, err := k.Create(p.Dir, hop.Address())
	if err != nil {
		return r, err
	}
	defer remove()
	defer func() { err = cmp.Or(err, s.Stop()) }()
	if err := s.Start(ctx); err != nil {
		return r, err
	}
	return Run(ctx, k.Name, s, hop, c, p.Options)
}

// medianResult combines the rounds of one subject and workload. Each rate, latency and cost is its own median, counts
// are summed, and Round is the number of rounds.
func medianResult(rs []Result) Result {
	m := rs[0]
	m.Round = len(rs)
	m.Histogram = nil
	m.AcceptRate = medianOf(rs, func(r Result) float64 { return r.AcceptRate })
	m.RelayRate = medianOf(rs, func(r Result) float64 { return r.RelayRate })
	m.Latency.P50 = medianOf(rs, func(r Result) float64 { return r.Latency.P50 })
	m.Latency.P95 = medianOf(rs, func(r Result) float64 { return r.Latency.P95 })
	m.Latency.P99 = medianOf(rs, func(r Result) float64 { return r.Latency.P99 })
	m.Latency.Max = medianOf(rs, func(r Result) float64 { return r.Latency.Max })
	m.ToolCPU = medianOf(rs, func(r Result) float64 { return r.ToolCPU })
	m.Sent = medianOf(rs, func(r Result) float64 { return r.Sent })
	m.Nodes = []NodeUsage{{
		Name:      "all",
		CPU:       medianOf(rs, Result.CPU),
		Written:   medianOf(rs, Result.Written),
		Memory:    int64(medianOf(rs, func(r Result) float64 { return float64(r.Memory()) })),
		Processes: int(medianOf(rs, func(r Result) float64 { return float64(r.Processes()) })),
	}}
	m.Accepted = 0
	m.Refused = 0
	m.Delivered = 0
	m.Copies = 0
	for _, r := range rs {
		m.Accepted += r.Accepted
		m.Refused += r.Refused
		m.Delivered += r.Delivered
		m.Copies += r.Copies
	}
	return m
}

// Processes returns the number of processes on all nodes.
func (r Result) Processes() int {
	n := 0
	for _, p := range r.Nodes {
		n += p.Processes
	}
	return n
}

// medianOf returns the median of one metric over rs.
func medianOf(rs []Result, metric func(Result) float64) float64 {
	var v []float64
	for _, r := range rs {
		v = append(v, metric(r))
	}
	return median(v)
}

func median(v []float64) float64 {
	v = slices.Sorted(slices.Values(v))
	if len(v)%2 == 0 {
		return (v[len(v)/2-1] + v[len(v)/2]) / 2
	}
	return v[len(v)/2]
}

// Medians returns the medianResult for each workload and subject. Workloads keep the order of their first result, with the
// fastest subject first.
func Medians(rs []Result) []Result {
	var workloads []Workload
	first := map[Workload]Workload{} // the workload with its first rate
	groups := map[Workload]map[string][]Result{}
	for _, r := range rs {
		c := r.Workload
		c.Rate = 0 // a derived rate differs between rounds
		if groups[c] == nil {
			groups[c] = map[string][]Result{}
			workloads = append(workloads, c)
			first[c] = r.Workload
		}
		groups[c][r.Subject] = append(groups[c][r.Subject], r)
	}
	var out []Result
	for _, c := range workloads {
		var of []Result
		for _, group := range groups[c] {
			m := medianResult(group)
			m.Workload = first[c]
			of = append(of, m)
		}
		slices.SortFunc(of, func(a, b Result) int {
			return cmp.Or(cmp.Compare(b.RelayRate, a.RelayRate), cmp.Compare(b.AcceptRate, a.AcceptRate), strings.Compare(a.Subject, b.Subject))
		})
		out = append(out, of...)
	}
	return out
}

// Report is the JSON output of a comparison.
type Report struct {
	Command string        `json:"command"`
	Started time.Time     `json:"started"`
	Took    time.Duration `json:"took_ns"`
	Machine measure.Host  `json:"machine"`
	// Durable describes, for each subject, how a message is stored at its 250.
	Durable map[string]string `json:"durable,omitempty"`
	Results []Result          `json:"results"`
	Medians []Result          `json:"medians"`
}
