package delivery

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"quorumta/delivery/breaker"
	"quorumta/delivery/delegation"
	"quorumta/delivery/recipient"
	"quorumta/delivery/route"
	"quorumta/delivery/worker"
	"quorumta/internal/rpc"
	"quorumta/queue/leader"
	"quorumta/queue/state"
)

// Peers carries the calls between nodes, as cluster.Node does.
type Peers interface {
	rpc.Registry
	// Call sends a request to another node and returns its response.
	Call(ctx context.Context, node, method string, request []byte) ([]byte, error)
}

const (
	// slowRoutingThreshold is the duration of a failed routing from which later mail skips routing on this node.
	slowRoutingThreshold = time.Second
	// maxFaults limits the faults in the metrics.
	maxFaults = 10
)

// setUpDelegation prepares the Deliverer for both sides of a delegation, and returns the options for its workers.
func (d *Deliverer) setUpDelegation() worker.DelegationOptions {
	d.causes = d.sites.Delegations()
	d.causes.Log = d.o.Log
	d.delegationServer = delegation.NewServer(d.deliverDelegated)
	o := worker.DelegationOptions{
		Causes: d.causes, Expand: d.expandAll, OnStarted: d.retryDeferredFor, OnDeferred: d.adoptDelegated,
		Route: func(ctx context.Context, q *leader.Leader, m *state.Message, recipients []uint32) recipient.RoutingResult {
			return d.routeAll(ctx, q, m, recipients)
		},
	}
	if d.o.Peers != nil {
		o.Send = d.o.Peers.Call
		d.delegationServer.Register(d.o.Peers)
	}
	return o
}

// routingCause returns the cause for routing failures of recipient n.
func routingCause(m *state.Message, n uint32) delegation.Cause {
	return delegation.Cause{Key: delegation.RoutingKey, Domain: strings.Clone(m.Recipients[n].Address.Domain)}
}

// delegateUnrouted asks the helpers about recipients for which routing has failed in a way that may depend on this
// node, such as in a DNS query or lookup. It returns the recipients whose failure should be recorded now.
func (p *preparation) delegateUnrouted(a *worker.Attempt, list []recipient.Routed) (rest []recipient.Routed) {
	var nodeDependent []recipient.Routed
	for _, x := range list {
		if x.Decision.DependsOnNode() {
			nodeDependent = append(nodeDependent, x)
		} else {
			rest = append(rest, x)
		}
	}
	if len(nodeDependent) == 0 {
		return list
	}
	ticket := a.NewTicket(p.describeUnrouted(nodeDependent), unroutedVerdicts(nodeDependent))
	if ticket == nil {
		return list
	}
	job := p.newJob()
	job.Due = p.m.Recipients[nodeDependent[0].N].Due
	p.workers.Delegate(job, ticket)
	return rest
}

// describeUnrouted returns the failure behind the first of the listed routing decisions.
func (p *preparation) describeUnrouted(list []recipient.Routed) delegation.Failure {
	decision := &list[0].Decision
	kind := decision.Kind
	request := recipient.RoutingRequest(p.m, list[0].N, func() (map[string]string, error) { return nil, nil })
	id := p.key.ID
	d := p.Deliverer
	f := delegation.Failure{
		Cause: routingCause(p.m, list[0].N), Stage: delegation.Routing,
		Subject: "router " + cmp.Or(decision.Router, "selection"), Reason: decision.Reply.Text, Summary: breaker.Quote(decision.Reply),
		Public: d.rules.Load().Router.UsesMX(decision.Router),
		Sticky: kind == route.Defer && p.o.Now().Sub(p.readAt) >= slowRoutingThreshold,
		Check: func(ctx context.Context) bool {
			rerouted := d.rules.Load().Router.Route(ctx, request)
			if rerouted.Kind == route.Deliver {
				_, err := d.sites.WithEgress(rerouted.Target, request.Input, id)
				return err == nil
			}
			return rerouted.Kind != kind || !rerouted.DependsOnNode()
		},
	}
	for _, x := range list {
		if !strings.Contains(f.Variant, x.Decision.Reply.Text) {
			f.Variant += x.Decision.Reply.Text
		}
	}
	return f
}

// delegateSlowRoutes gives the helpers the new recipients whose routing is known to time out on this node. It returns
// the others.
func (p *preparation) delegateSlowRoutes(recipients []uint32) (rest []uint32) {
	if p.causes.IsEmpty() {
		return recipients
	}
	slow := map[delegation.Cause][]uint32{}
	for _, n := range recipients {
		cause := routingCause(p.m, n)
		if _, held, _ := p.causes.CausesAt(cause.Key).ActiveFailure(cause.Domain); held && p.m.Recipients[n].Tries == 0 {
			slow[cause] = append(slow[cause], n)
		} else {
			rest = append(rest, n)
		}
	}
	for cause, list := range slow {
		f, _, active := p.causes.CausesAt(cause.Key).ActiveFailure(cause.Domain)
		if !active || !p.workers.HasHelper(p.key.Leadership.Shard) {
			rest = append(rest, list...)
			continue
		}
		p.delegateAll(list, &worker.Ticket{Failure: f})
	}
	return rest
}

// delegateAll creates the jobs for recipients that go to the helpers without a local attempt.
func (p *preparation) delegateAll(recipients []uint32, ticket *worker.Ticket) {
	job := p.newJob()
	job.IsBulk = len(recipients) > mailingThreshold*p.o.Limits.RecipientsPerTransaction
	for part := range slices.Chunk(recipients, p.o.Limits.RecipientsPerTransaction) {
		job.Recipients = part
		job.Due = p.m.Recipients[part[0]].Due
		p.workers.Delegate(job, ticket)
	}
}

// retryDeferredFor schedules a retry of the mail that was deferred for a failure which a helper has just overcome.
func (d *Deliverer) retryDeferredFor(f delegation.Failure, targets []route.Target) {
	switch {
	case f.Stage == delegation.Routing:
		d.markRecovered(WaitCause{Domain: f.Cause.Domain})
	case f.Stage == delegation.Transaction && f.Cause.Domain != "":
		for _, s := range d.sites.All() {
			if s.Key() == f.Cause.Key {
				s.Breaker().TrySoon()
			}
		}
	case f.Stage != delegation.Signing:
		for _, t := range targets {
			for _, h := range t.Hosts {
				d.markRecovered(WaitCause{Host: strings.ToLower(h.Name)})
			}
		}
	}
}

// retryWithHelpers makes a deferred recipient due if it is time to ask the helpers about its cause again. This node's
// probes cannot notice that only another node has recovered.
func (d *Deliverer) retryWithHelpers(ctx context.Context, q *leader.Leader, due DueProbe, cause delegation.Cause) {
	if d.o.Peers == nil || !d.workers.HasHelper(q.Shard()) || !d.causes.CausesAt(cause.Key).TakeRetry(cause) {
		return
	}
	if err := d.makeDue(ctx, q, due.ID, []uint32{due.Recipient}); err != nil {
		d.o.Log.DebugContext(ctx, "failed to reschedule a recipient; it follows its retry schedule", "id", due.ID, "error", err)
	}
}

// nodeFaults returns the oldest failures for which other nodes deliver this node's mail, for the metrics.
func (d *Deliverer) nodeFaults() (list []worker.NodeFault) {
	faults := d.causes.Faults()
	for _, f := range faults[:min(len(faults), maxFaults)] {
		list = append(list, worker.NodeFault{Cause: f.Subject, Reason: f.Reason, Helper: f.Helper, Duration: d.o.Now().Sub(f.Since)})
	}
	return list
}
