package rollout

import (
	"context"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"quorumta/cluster/jsoncall"
	"quorumta/internal/admin/api"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// Failure rate monitoring while a configuration is unconfirmed.

const (
	methodCounts = "configuration.counts"
	// margin is how far a failure rate may exceed the predicted one.
	margin = 0.1
	// minFailures is the number of failures needed for a rollback. They must also exceed the allowed rate by
	// minDeviations standard deviations.
	minFailures   = 10
	minDeviations = 3
	// Counts cover the last minute, in buckets.
	steps = 6
	step  = 10 * time.Second
)

// maxFailureRate returns the rate at which a push is rolled back. Whatever the prediction, it never allows
// losing more than half of the mail that previously got through.
func maxFailureRate(before, foretold float64) float64 {
	return math.Round(1000*min(foretold+margin, (1+before)/2)) / 1000
}

// outcomes counts accepted and rejected recipients, and the results of first delivery attempts.
type outcomes struct {
	Taken       int `json:"taken"`
	Refused     int `json:"refused"`
	Delivered   int `json:"delivered"`
	Undelivered int `json:"undelivered"`
}

// add adds more to o.
func (o *outcomes) add(more outcomes) {
	o.Taken, o.Refused = o.Taken+more.Taken, o.Refused+more.Refused
	o.Delivered, o.Undelivered = o.Delivered+more.Delivered, o.Undelivered+more.Undelivered
}

// exceededLimit describes the failure rate that significantly exceeds its limit, or returns "".
func (o outcomes) exceededLimit(most api.Shares) string {
	exceeds := func(bad, good int, share float64) bool {
		all := float64(bad + good)
		return bad >= minFailures && float64(bad) > all*share+minDeviations*math.Sqrt(all*share*(1-share))
	}
	switch {
	case exceeds(o.Refused, o.Taken, most.Refused):
		return fmt.Sprintf("%d of %d recipients were rejected, above the limit of %.0f%%", o.Refused, o.Refused+o.Taken, 100*most.Refused)
	case exceeds(o.Undelivered, o.Delivered, most.Undelivered):
		return fmt.Sprintf("%d of %d first delivery attempts were deferred or failed, above the limit of %.0f%%", o.Undelivered, o.Undelivered+o.Delivered, 100*most.Undelivered)
	}
	return ""
}

// counts holds this node's recent outcomes while it runs an unconfirmed configuration.
type counts struct {
	// number is the configuration's number, or 0 while nothing is counted.
	number atomic.Uint64

	mu    sync.Mutex // guards the rest
	since time.Time
	last  [steps]struct {
		step int64
		outcomes
	}
}

// track enables counting if the running configuration, with digest runs, awaits confirmation, and disables it
// otherwise.
func (c *counts) track(w provisionalPush, runs string) {
	number := uint64(0)
	if w.awaitsConfirmation() && runs == w.Digest {
		number = w.pushed.Number
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.number.Swap(number) != number {
		clear(c.last[:])
		c.since = time.Unix(w.Since, 0)
	}
}

// addLocked adds more to the current time bucket.
func (c *counts) addLocked(more outcomes) {
	now := time.Now().UnixNano() / int64(step)
	x := &c.last[now%steps]
	if x.step != now {
		x.step, x.outcomes = now, outcomes{}
	}
	x.add(more)
}

// recent returns the outcomes of the last minute under the given configuration.
func (c *counts) recent(_ context.Context, number uint64) (sum outcomes, _ error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, x := range c.last {
		if c.number.Load() == number && time.Now().UnixNano()/int64(step)-x.step < steps {
			sum.add(x.outcomes)
		}
	}
	return sum, nil
}

// Refused counts a rejection caused by the configuration. It does no I/O.
func (r *Rollout) Refused() {
	if c := &r.counts; c.number.Load() != 0 {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.addLocked(outcomes{Refused: 1})
	}
}

// Folded counts this node's accepted recipients and first attempts among the records of an applied entry. It
// does no I/O.
func (r *Rollout) Folded(records []state.Record) {
	c := &r.counts
	if c.number.Load() == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	var more outcomes
	name := r.o.Node.Name()
	for i := range records {
		e := records[i].Event
		if records[i].ID.Time().Before(c.since) {
			continue // a backlog says nothing about the new configuration
		}
		if a, ok := e.(*event.Accepted); ok && a.Submitter.Node == name && a.Client.Listener != "" {
			more.Taken += len(a.Envelope.Recipients)
		} else if a := event.AttemptOf(e); a != nil && a.Node == name {
			delivered, undelivered := event.FirstAttempt(e)
			more.add(outcomes{Delivered: delivered, Undelivered: undelivered})
		}
	}
	c.addLocked(more)
}

// clusterOutcomes sums the recent outcomes of all nodes that respond in time.
func (r *Rollout) clusterOutcomes(ctx context.Context, number uint64) (sum outcomes) {
	ctx, cancel := context.WithTimeout(ctx, watchInterval)
	defer cancel()
	var mu sync.Mutex
	var asking sync.WaitGroup
	for _, n := range r.o.Node.Nodes() {
		asking.Go(func() {
			var theirs outcomes
			if n.Alive && jsoncall.Call(r.o.Node.Call).Do(ctx, n.Name, methodCounts, number, &theirs) == nil {
				mu.Lock()
				defer mu.Unlock()
				sum.add(theirs)
			}
		})
	}
	asking.Wait()
	return sum
}
