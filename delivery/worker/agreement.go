package worker

import (
	"slices"
	"time"

	"quorumta/delivery/internal/breaker"
	"quorumta/delivery/internal/delegation"
	"quorumta/delivery/outcome"
	"quorumta/mail"
	"quorumta/queue/state"
)

const (
	// maxConfirmWait is how long a permanent failure waits for other nodes to confirm it.
	maxConfirmWait = 15 * time.Minute
	// The nodes are asked again at intervals that grow from minConfirmRetry to maxConfirmRetry.
	minConfirmRetry = 15 * time.Second
	maxConfirmRetry = 4 * time.Minute
)

// nodeResult is one node's failure for one recipient, which has not been recorded yet.
type nodeResult struct {
	Stage   delegation.Stage
	Verdict outcome.Verdict
	// NodeRefused is set if the next hop is known to accept from a helper what it refuses from this node.
	NodeRefused bool
}

// Disputes reports whether the node has found that the next hop gives a reply to all recipients, so that it says
// nothing about this one.
func (r *nodeResult) Disputes(reply mail.Reply) bool {
	return !r.NodeRefused && r.wasRefusedWith(reply) && breaker.IsAnnotated(r.Verdict.Reply)
}

// wasRefusedWith reports whether the node's circuit breaker has deferred a reply with the same codes.
func (r *nodeResult) wasRefusedWith(reply mail.Reply) bool {
	own := r.Verdict.Reply
	return r.Verdict.HopRefused && own.Code == reply.Code && own.Enhanced == reply.Enhanced
}

// confirms reports whether r agrees with a permanent failure on another node.
func (r *nodeResult) confirms(failed *nodeResult) bool {
	if r.Verdict.What == outcome.Failed {
		return true
	}
	// A node defers a refusal until it has evidence that other mail is accepted, which the other node has.
	return r.wasRefusedWith(failed.Verdict.Reply)
}

// chooseResult chooses among the results of all nodes for a recipient that none of them has delivered. It returns the
// index of the chosen result and the verdict to record. complete is false if a node whose result is needed has
// none. results must not be empty.
//
// A failure is permanent if all nodes agree. If one of them cannot tell, it becomes permanent after maxConfirmWait. If
// one of them contradicts it, it stays temporary.
func chooseResult(results []nodeResult, complete bool, r *state.Recipient, now time.Time) (int, outcome.Verdict) {
	chosen := -1
	for i := range results {
		if results[i].Verdict.What == outcome.Failed && (chosen < 0 || results[i].Stage > results[chosen].Stage) {
			chosen = i
		}
	}
	if chosen < 0 {
		return 0, results[0].Verdict
	}
	failed := &results[chosen]
	contradicts := func(other nodeResult) bool { return other.Stage > failed.Stage || other.Disputes(failed.Verdict.Reply) }
	if i := slices.IndexFunc(results, contradicts); i >= 0 {
		return i, results[i].Verdict
	}
	v := failed.Verdict
	if complete && !slices.ContainsFunc(results, func(other nodeResult) bool { return !other.confirms(failed) }) {
		return chosen, v
	}
	var waited time.Duration
	if !r.FirstFailed.IsZero() {
		waited = now.Sub(r.FirstFailed)
	}
	repeated := r.Reply.Code == v.Reply.Code && r.Reply.Enhanced == v.Reply.Enhanced
	if repeated && waited >= maxConfirmWait {
		return chosen, v
	}
	delay := min(waited, maxConfirmRetry)
	if waited < maxConfirmWait {
		delay = min(delay, maxConfirmWait-waited)
	}
	v.What = outcome.Deferred
	v.Wait = now.Add(max(delay, minConfirmRetry))
	return chosen, v
}
