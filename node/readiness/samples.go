package readiness

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"quorumta/internal/errutil"
	"quorumta/internal/rpc"
)

// methodAccepts asks a peer whether it is ready, and would accept one of these samples.
const methodAccepts rpc.Method[[]Sample, bool] = "readiness.accepts"

// maxAcceptedSamples is the number of clients whose latest accepted envelope is kept.
const maxAcceptedSamples = 3

// Sample is the envelope of a client's transaction. Nodes exchange samples.
type Sample struct {
	Listener string `json:"listener"`
	IP       string `json:"ip"`
	Helo     string `json:"helo"`
	Login    string `json:"login"`
	TLS      bool   `json:"tls"`
	From     string `json:"from"`
	// To is "" if the client was deferred before RCPT.
	To string `json:"to"`
	// Reply is the reply that deferred the client, or "" if its mail was accepted.
	Reply string `json:"reply"`
}

// SampleOutcome is the result of trying a sample.
type SampleOutcome int

// The outcomes.
const (
	// SampleUnknown means that the sample could not be tried.
	SampleUnknown SampleOutcome = iota
	// SamplePassed means that the envelope was accepted, or only greylisted or rate limited.
	SamplePassed
	// SampleRejected means that the envelope got a 5xx reply.
	SampleRejected
	// SampleDeferred means any other 4xx reply, or no reply in time.
	SampleDeferred
)

// sampleSet holds the envelopes by which a node judges itself. It is safe for concurrent use.
type sampleSet struct {
	mu sync.Mutex // guards the rest
	// deferred is the latest deferral, or nil if mail has been accepted since.
	deferred *Sample
	// accepted holds accepted envelopes of different clients, oldest first. They distinguish a failure of the node
	// from that of one sender or domain.
	accepted []Sample
}

// Observe notes a transaction that was accepted or deferred. It ignores local programs, which use no load balancer.
func (m *WithdrawalMonitor) Observe(s Sample) {
	if s.IP != "" {
		m.samples.add(s)
	}
}

func (s *sampleSet) add(latest Sample) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if latest.Reply != "" {
		s.deferred = new(latest)
		return
	}
	s.deferred = nil
	s.accepted = slices.DeleteFunc(s.accepted, func(c Sample) bool { return c.IP == latest.IP })
	if len(s.accepted) == maxAcceptedSamples {
		s.accepted = slices.Delete(s.accepted, 0, 1)
	}
	s.accepted = append(s.accepted, latest)
}

// list returns the latest deferral followed by the accepted samples, or nil if there is no deferral to investigate.
func (s *sampleSet) list() []Sample {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.deferred == nil {
		return nil
	}
	return append([]Sample{*s.deferred}, s.accepted...)
}

// dismiss ends the investigation of a deferral, unless another has replaced it.
func (s *sampleSet) dismiss(deferred Sample) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.deferred != nil && *s.deferred == deferred {
		s.deferred = nil
	}
}

// compareOutcomes returns the peers that accept mail while this node defers all of its samples. In that case it records
// the deferral as a failure of this node. It dismisses a deferral that is not specific to this node.
func (m *WithdrawalMonitor) compareOutcomes(ctx context.Context) (substitutes []string) {
	// The first sample is the latest deferral, and the others were accepted earlier.
	samples := m.samples.list()
	if samples == nil {
		return nil
	}
	withdrawn := m.Err() != nil
	if !withdrawn && !m.o.ServesClients() {
		return nil
	}
	if !m.defersAll(ctx, samples) {
		m.samples.dismiss(samples[0])
		return nil
	}
	inboundPolicy := errutil.Dependency{Kind: "inbound", Name: "policy"} // no service has failed its own probe
	m.setFailures(nil, map[errutil.Dependency]error{inboundPolicy: errors.New(samples[0].Reply)})
	substitutes = findSubstitutes(ctx, m, methodAccepts, samples)
	if len(substitutes) == 0 && !withdrawn {
		m.samples.dismiss(samples[0]) // all nodes defer it
	}
	return substitutes
}

// defersAll reports whether this node still defers the first sample and, after confirmDelay, all of them.
func (m *WithdrawalMonitor) defersAll(ctx context.Context, samples []Sample) bool {
	if m.tryAll(ctx, samples[:1])[0] != SampleDeferred {
		return false
	}
	select {
	case <-time.After(confirmDelay):
	case <-ctx.Done():
		return false
	}
	outcomes := m.tryAll(ctx, samples)
	return outcomes[0] == SampleDeferred && !slices.Contains(outcomes, SamplePassed) && !slices.Contains(outcomes, SampleRejected)
}

// tryAll tries the samples concurrently.
func (m *WithdrawalMonitor) tryAll(ctx context.Context, all []Sample) []SampleOutcome {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	outcomes := make([]SampleOutcome, len(all))
	var sessions sync.WaitGroup
	for i, s := range all {
		sessions.Go(func() { outcomes[i] = m.o.TrySample(ctx, s) })
	}
	sessions.Wait()
	return outcomes
}

// serveAccepts implements methodAccepts.
func (m *WithdrawalMonitor) serveAccepts(ctx context.Context, all []Sample) (bool, error) {
	if len(all) > 1+maxAcceptedSamples {
		return false, nil
	}
	if healthy, err := m.serveSubstitute(ctx, nil); !healthy {
		return false, err
	}
	return slices.Contains(m.tryAll(ctx, all), SamplePassed) && m.isHealthy(), nil
}
