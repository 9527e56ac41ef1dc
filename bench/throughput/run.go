package throughput

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/load"
	"quorumta/bench/measure"
	"quorumta/bench/sink"
)

// Result is the measurement of one subject in one workload.
type Result struct {
	Subject  string   `json:"subject"`
	Round    int      `json:"round"`
	Workload Workload `json:"cell"`
	// Accepted counts acknowledged messages, and Refused all others. AcceptRate is per second of sending.
	// RelayRate is deliveries per second from the start of the load to the last awaited arrival.
	Accepted   int64   `json:"accepted"`
	Refused    int64   `json:"refused"`
	Delivered  int64   `json:"delivered"`
	Copies     int64   `json:"second_copies"`
	AcceptRate float64 `json:"accept_rate"`
	RelayRate  float64 `json:"relay_rate"`
	// Latency is the time from the final dot to its reply.
	Latency   load.Latency  `json:"latency"`
	Histogram []load.Bucket `json:"histogram,omitempty"`
	// Nodes holds each node's resource usage up to the last arrival. ToolCPU is the CPU time of the load and
	// sink, in milliseconds per message.
	Nodes   []NodeUsage `json:"parts"`
	ToolCPU float64     `json:"tool_cpu_ms"`
	// Sent is the bytes that the nodes sent to each other per byte accepted, if the subject counts them.
	Sent float64 `json:"sent_per_byte,omitempty"`
}

// NodeUsage is the resource usage of one node of a subject.
type NodeUsage struct {
	Name string `json:"name"`
	// CPU is in milliseconds per message accepted by the whole subject.
	CPU float64 `json:"cpu_ms"`
	// Written is the bytes written to disk per byte accepted by the whole subject.
	Written float64 `json:"written_per_byte"`
	// Memory is the anonymous memory at the end, in bytes.
	Memory    int64 `json:"memory"`
	Processes int   `json:"processes"`
}

// CPU returns the CPU time of all nodes, in milliseconds per message.
func (r Result) CPU() float64 {
	var sum float64
	for _, p := range r.Nodes {
		sum += p.CPU
	}
	return sum
}

// Written returns the bytes written by all nodes per byte accepted.
func (r Result) Written() float64 {
	var sum float64
	for _, p := range r.Nodes {
		sum += p.Written
	}
	return sum
}

// Memory returns the memory of all nodes, in bytes.
func (r Result) Memory() int64 {
	var sum int64
	for _, p := range r.Nodes {
		sum += p.Memory
	}
	return sum
}

// IsComplete reports whether every accepted message was delivered exactly once.
func (r Result) IsComplete() bool { return r.Delivered == r.Accepted && r.Copies == 0 }

// arrivalStallTimeout is how long to wait without an arrival before giving up. settleTime is the time allowed for the
// subject to record its last delivery.
const (
	arrivalStallTimeout = 5 * time.Second
	settleTime          = 300 * time.Millisecond
)

// Run measures one workload on a running subject that delivers to h.
func Run(ctx context.Context, name string, s harness.Subject, h *Hop, c Workload, o Options) (Result, error) {
	o = o.withDefaults()
	if err := h.SetMode(sinkMode(c, o)); err != nil {
		return Result{}, err
	}
	if o.WarmUp > 0 {
		if _, _, err := sendWorkload(ctx, s, h, c, Options{
			Duration: o.WarmUp, Drain: o.Drain, HopRefuses: o.HopRefuses, Sign: o.Sign, Dial: o.Dial,
		}); err != nil {
			return Result{}, fmt.Errorf("%s: warm-up: %w", name, err)
		}
	}
	sentBefore, err := sentBytes(ctx, s)
	if err != nil {
		return Result{}, err
	}
	before, err := usages(s)
	if err != nil {
		return Result{}, err
	}
	own := measure.SelfCPU()
	seen := h.Stats()
	report, relayRate, err := sendWorkload(ctx, s, h, c, o)
	if err != nil {
		return Result{}, fmt.Errorf("%s: %w", name, err)
	}
	after, err := usages(s)
	if err != nil {
		return Result{}, err
	}
	now := h.Stats()
	r := Result{
		Subject: name, Workload: c, Accepted: report.Acknowledged,
		Refused:   report.Transient + report.Permanent + report.Unknown + report.Unsent,
		Delivered: now.Recipients - seen.Recipients, AcceptRate: report.Rate, RelayRate: relayRate,
		Latency: report.Latency, Histogram: report.Histogram,
	}
	r.Copies = now.Copies - seen.Copies - r.Delivered
	messages := float64(max(1, r.Accepted))
	r.ToolCPU = milliseconds(measure.SelfCPU()-own) / messages
	for i, g := range s.Groups() {
		u := after[i].Since(before[i])
		r.Nodes = append(r.Nodes, NodeUsage{Name: g.Name(), CPU: milliseconds(u.CPU) / messages,
			Written: float64(u.WrittenBytes) / messages / float64(c.Size), Memory: u.MemoryBytes, Processes: u.Processes})
	}
	sent, err := sentBytes(ctx, s)
	r.Sent = (sent - sentBefore) / messages / float64(c.Size)
	return r, cmp.Or(ctx.Err(), err)
}

// sentBytes returns how much the subject's nodes have sent to each other, or 0 if it does not count that.
func sentBytes(ctx context.Context, s harness.Subject) (float64, error) {
	if r, ok := s.(harness.ReplicatedSubject); ok {
		return r.SentBytes(ctx)
	}
	return 0, nil
}

// sinkMode returns the next hop's mode for a workload.
func sinkMode(c Workload, o Options) sink.Mode {
	if o.HopRefuses {
		return sink.Mode{Action: sink.Refuse}
	}
	return sink.Mode{ErrorPercent: c.DeferredPercent}
}

// sendWorkload runs the load and waits for the acknowledged mail to arrive. relayRate is as in Result, or 0 with HopRefuses.
func sendWorkload(ctx context.Context, s harness.Subject, h *Hop, workload Workload, o Options) (r load.Report, relayRate float64, err error) {
	l, err := load.New(load.Options{
		Targets: s.Addresses(), Sessions: workload.Sessions, Rate: workload.Rate, Duration: o.Duration, Count: o.Count, Size: workload.Size,
		PerConnection: workload.PerConnection, ConnectTimeout: 30 * time.Second, CommandTimeout: time.Minute,
		DotTimeout: 2 * time.Minute, Sign: o.Sign, Dial: o.Dial,
	})
	if err != nil {
		return r, 0, err
	}
	recipientsBefore := h.Stats().Recipients
	r = l.Run(ctx)
	if r.Acknowledged == 0 {
		return r, 0, fmt.Errorf("nothing was accepted: %v", r.Rejections[:min(1, len(r.Rejections))])
	}
	if o.HopRefuses {
		return r, 0, nil
	}
	lastArrival, arrived := h.Wait(ctx, recipientsBefore, workload.awaited(r.Acknowledged), arrivalStallTimeout, o.Drain)
	select {
	case <-time.After(settleTime):
	case <-ctx.Done():
	}
	return r, float64(arrived) / lastArrival.Sub(r.Started).Seconds(), nil
}

// usages returns the resource usage of each of the subject's groups.
func usages(s harness.Subject) ([]measure.Usage, error) {
	var out []measure.Usage
	for _, g := range s.Groups() {
		u, err := g.Usage()
		if err != nil {
			return nil, err
		}
		out = append(out, u)
	}
	return out, nil
}

func milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
