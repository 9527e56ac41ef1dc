package worker

import (
	"cmp"
	"slices"
	"time"

	"quorumta/delivery/breaker"
	"quorumta/delivery/delegation"
	"quorumta/delivery/outcome"
	"quorumta/mail"
	"quorumta/queue/event"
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
	return r.Verdict.HopRefused && breaker.SameCodes(r.Verdict.Reply, reply)
}

// rejectsContent reports whether v is a 5xx reply to the content that does not claim to be about this node. Each
// repetition costs a transmission, which a gateway may quarantine or report.
func rejectsContent(v *outcome.Verdict) bool {
	return v.Kind == event.ErrorContent && v.Reply.Permanent() && breaker.Classify(v.Kind, v.Class, v.Reply) != breaker.Access
}

// isConfirmedByTwoNodes reports whether two nodes have had the content rejected in the same way.
func isConfirmedByTwoNodes(results []nodeResult) bool {
	for i := range results {
		v := &results[i].Verdict
		same := func(other nodeResult) bool {
			return other.Verdict.Kind == v.Kind && breaker.SameCodes(other.Verdict.Reply, v.Reply)
		}
		if rejectsContent(v) && slices.ContainsFunc(results[:i], same) {
			return true
		}
	}
	return false
}

// confirms reports whether r lets a permanent failure on another node stand. A node that has not reached the next hop
// has no vote on its replies.
func (r *nodeResult) confirms(failed *nodeResult) bool {
	gotNoReply := r.Stage < delegation.Transaction || r.Verdict.Reply.Code == 0
	if r.Verdict.Outcome == outcome.Failed || (gotNoReply && failed.Stage == delegation.Transaction) {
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
		if results[i].Verdict.Outcome == outcome.Failed && (chosen < 0 || results[i].Stage > results[chosen].Stage) {
			chosen = i
		}
	}
	if chosen < 0 {
		furthest := slices.MaxFunc(results, func(a, b nodeResult) int { return cmp.Compare(a.Stage, b.Stage) })
		if furthest.Stage != delegation.Transaction || furthest.Verdict.Reply.Code == 0 {
			return 0, results[0].Verdict
		}
		return slices.Index(results, furthest), furthest.Verdict // the next attempt is compared with the stored reply
	}
	failed := &results[chosen]
	contradicts := func(other nodeResult) bool { return other.Stage > failed.Stage || other.Disputes(failed.Verdict.Reply) }
	if i := slices.IndexFunc(results, contradicts); i >= 0 {
		return i, results[i].Verdict
	}
	v := failed.Verdict
	unanimous := complete && !slices.ContainsFunc(results, func(other nodeResult) bool { return !other.confirms(failed) })
	if unanimous || isConfirmedByTwoNodes(results) {
		return chosen, v
	}
	var waited time.Duration
	if !r.FirstFailed.IsZero() {
		waited = now.Sub(r.FirstFailed)
	}
	if breaker.SameCodes(r.Reply, v.Reply) && waited >= maxConfirmWait {
		return chosen, v
	}
	delay := min(waited, maxConfirmRetry)
	if waited < maxConfirmWait {
		delay = min(delay, maxConfirmWait-waited)
	}
	v.Outcome = outcome.Deferred
	v.WaitUntil = now.Add(max(delay, minConfirmRetry))
	return chosen, v
}
