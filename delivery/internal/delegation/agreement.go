package delegation

import (
	"slices"
	"time"

	"quorumta/delivery/internal/breaker"
	"quorumta/delivery/outcome"
	"quorumta/queue/state"
)

const (
	// MaxWait is how long a permanent failure waits for other nodes to confirm it.
	MaxWait = 15 * time.Minute
	// The nodes are asked again at intervals that grow from minRetry to maxRetry.
	minRetry = 15 * time.Second
	maxRetry = 4 * time.Minute
)

// Result is one node's failure for one recipient, which has not been recorded yet.
type Result struct {
	Stage   Stage
	Verdict outcome.Verdict
}

// RejectsEverybody reports whether the node has found that the next hop rejects all recipients, so that its
// rejections say nothing about this one.
func (r *Result) RejectsEverybody() bool {
	v := &r.Verdict
	return v.HopRefused && breaker.Classify(v.Kind, v.Class, v.Reply) != breaker.Access
}

// confirms reports whether r agrees with a permanent failure on another node.
func (r *Result) confirms(failed *Result) bool {
	if r.Verdict.What == outcome.Failed {
		return true
	}
	// A node defers a refusal until it has evidence that other mail is accepted, which the other node has.
	own := r.Verdict.Reply
	other := failed.Verdict.Reply
	return r.Verdict.HopRefused && own.Code == other.Code && own.Enhanced == other.Enhanced
}

// Decide chooses among the results of all nodes for a recipient that none of them has delivered. It returns the
// index of the chosen result and the verdict to record. complete is false if a node whose result is needed has
// none. results must not be empty.
//
// A failure is permanent if all nodes agree. If one of them cannot tell, it becomes permanent after MaxWait. If
// one of them contradicts it, it stays temporary.
func Decide(results []Result, complete bool, r *state.Recipient, now time.Time) (int, outcome.Verdict) {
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
	contradicts := func(other Result) bool { return other.Stage > failed.Stage || other.RejectsEverybody() }
	if i := slices.IndexFunc(results, contradicts); i >= 0 {
		return i, results[i].Verdict
	}
	v := failed.Verdict
	if complete && !slices.ContainsFunc(results, func(other Result) bool { return !other.confirms(failed) }) {
		return chosen, v
	}
	var waited time.Duration
	if !r.FirstFailed.IsZero() {
		waited = now.Sub(r.FirstFailed)
	}
	repeated := r.Reply.Code == v.Reply.Code && r.Reply.Enhanced == v.Reply.Enhanced
	if repeated && waited >= MaxWait {
		return chosen, v
	}
	delay := min(waited, maxRetry)
	if waited < MaxWait {
		delay = min(delay, MaxWait-waited)
	}
	v.What = outcome.Deferred
	v.Wait = now.Add(max(delay, minRetry))
	return chosen, v
}
