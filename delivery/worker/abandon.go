package worker

import (
	"context"
	"slices"
	"time"

	"quorumta/delivery/activequeue"
	"quorumta/delivery/failover"
	"quorumta/delivery/outcome"
	"quorumta/delivery/site"
)

// reroutePollInterval is how often an attempt that is still connecting checks whether its mail has been rerouted.
const reroutePollInterval = time.Second

// untilRerouted returns a context for opening a session, which is canceled if an operator reroutes the attempt's
// mail. That mail would otherwise wait for the timeouts of a host that hangs. stop ends the watch without canceling
// the context, which the session may still observe, and reports whether the mail has been rerouted.
func (w *worker) untilRerouted(parent context.Context, a *Attempt) (ctx context.Context, stop func() (rerouted bool)) {
	if a.session != nil {
		return parent, func() bool { return false }
	}
	m := a.Message
	leader := a.leader
	recipients := a.recipients
	first := recipients[0]
	hosts, wasKnown := w.o.Suspensions.OverrideHosts(m, first)
	overrideChanged := func() bool {
		current, known := w.o.Suspensions.OverrideHosts(m, first)
		return wasKnown && known && !slices.Equal(hosts, current)
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(parent))
	detach := context.AfterFunc(parent, cancel)
	stopped := make(chan struct{})
	result := make(chan bool, 1)
	watch := time.AfterFunc(reroutePollInterval, func() {
		for len(leader.ReroutedRecipients(m, recipients)) == 0 && !overrideChanged() {
			select {
			case <-stopped:
				result <- false
				return
			case <-time.After(reroutePollInterval):
			}
		}
		cancel()
		result <- true
	})
	return ctx, func() bool {
		detach()
		close(stopped)
		return !watch.Stop() && <-result
	}
}

// giveUpRerouted ends an attempt whose mail has been rerouted, so that it is routed again at once.
func (w *worker) giveUpRerouted(a *Attempt, j *activequeue.Job) {
	if a.proposed {
		w.recordAsync(a, j, uniformVerdicts(a.recipients, outcome.Returned, site.Failure{}), failover.ShedConnection)
		return
	}
	w.unrecorded.Release(a.weight)
	w.o.ActiveQueue.Done(j, w.o.Now())
}
