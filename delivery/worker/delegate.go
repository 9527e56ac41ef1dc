package worker

import (
	"context"
	"slices"
	"time"

	"quorumta/delivery/activequeue"
	"quorumta/delivery/breaker"
	"quorumta/delivery/delegation"
	"quorumta/delivery/outcome"
	"quorumta/delivery/recipient"
	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/internal/rpc"
	"quorumta/queue/leader"
	"quorumta/queue/state"
	"quorumta/security/tlspolicy"
)

// delegatorsPerCause is the number of jobs that helpers work on at once for one cause. The helper's own limits decide
// how many connections they use.
const delegatorsPerCause = 64

// DelegationOptions connects a Pool to the other nodes. If Send is nil, nothing is delegated.
type DelegationOptions struct {
	Send   rpc.Transport
	Causes *delegation.Table
	// Route routes recipients on this node.
	Route func(ctx context.Context, q *leader.Leader, m *state.Message, recipients []uint32) recipient.RoutingResult
	// Expand commits the alias expansions of a helper.
	Expand func(q *leader.Leader, m *state.Message, list []recipient.Routed) (nextDue bool)
	// OnStarted is called when a helper begins to deliver for a cause, with the local destinations of the first
	// message. Other mail may have been deferred for that cause.
	OnStarted func(f delegation.Failure, targets []route.Target)
	// OnDeferred, unless nil, is called after a configured next hop has deferred a message that a helper sent.
	OnDeferred func(*state.Message)
}

// Delegate queues a copy of j for the helpers. If the ticket has verdicts, the copy has only their recipients. The
// jobs of a cause share a queue, so they are limited and take turns like those of a destination.
func (p *Pool) Delegate(j activequeue.Job, t *Ticket) {
	if t.verdicts != nil {
		j.Recipients = recipientsOf(t.verdicts)
	}
	j.Ticket = t
	j.Plan = nil
	j.Upstreams = nil
	destQueue := p.delegationQueues.Site(route.Target{Key: "delegated " + t.Cause.Key + " " + t.Cause.Domain}, site.Origin{})
	if p.o.ActiveQueue.Add(&j, destQueue) {
		p.Start(j.Queue)
	}
}

// recipientsOf returns the recipient of each verdict.
func recipientsOf(verdicts []outcome.Verdict) []uint32 {
	recipients := make([]uint32, len(verdicts))
	for i := range verdicts {
		recipients[i] = verdicts[i].Recipient
	}
	return recipients
}

// delegatedJob is the leader's state while it asks the helpers, one after the other, to deliver a job.
type delegatedJob struct {
	*Pool
	job    *activequeue.Job
	ticket *Ticket
	leader *leader.Leader
	m      *state.Message
	// task is what each helper is given, apart from the recipients. targets holds this node's own route, if any.
	task    delegation.Task
	targets []route.Target

	// pending lists the recipients that have no recorded outcome, and failures holds their results on each node.
	pending  []uint32
	failures map[uint32][]nodeFailure
	// nextDue is when a recipient is next due, on the shard's clock, or zero.
	nextDue time.Time
	// helped is set if a helper has decided the outcome of a recipient.
	helped bool
	// waitTraced is set once the time before the first helper has its span.
	waitTraced bool
	// unreachable is set if a helper is down, and undecided if one responded without a result.
	unreachable, undecided bool
}

// nodeFailure is a recipient's failure on one node, and the function that would record it.
type nodeFailure struct {
	nodeResult
	node   string
	record *Recorder
}

// awaitDelegated runs a job that has a ticket, and waits for it unless the pool aborts its work. The job commits
// outcomes, which without a quorum lasts until Options.Records is canceled, and that happens after Drain.
func (p *Pool) awaitDelegated(j *activequeue.Job) {
	done := make(chan struct{})
	p.o.Recorders.Go(func() {
		defer close(done)
		p.runDelegated(j)
	})
	select {
	case <-done:
	case <-p.workCtx.Done():
	}
}

// runDelegated carries out a job that has a ticket.
func (p *Pool) runDelegated(j *activequeue.Job) {
	defer p.recoverJob(j, func() {})
	a := p.readDelegatedJob(j)
	if a == nil || !p.awaitMayDeliver(a.leader) {
		p.o.ActiveQueue.Done(j, time.Time{})
		return
	}
	d := delegatedJob{
		Pool: p, job: j, ticket: j.Ticket.(*Ticket), leader: a.leader, m: a.Message, pending: a.recipients, failures: map[uint32][]nodeFailure{},
		task: delegation.Task{ID: j.ID, Term: j.Leadership.Term, Hosts: a.Message.Hosts, Reroutes: a.Message.Reroutes},
	}
	d.task.Refused = d.ticket.refused
	d.task.Transmissions = j.Round.Transmissions
	nodeRefused := p.causes(d.ticket.Cause.Key).DeliveredRecently()
	for _, v := range d.ticket.verdicts {
		result := nodeResult{Stage: d.ticket.Stage, Verdict: v, NodeRefused: nodeRefused}
		d.failures[v.Recipient] = []nodeFailure{{nodeResult: result, node: p.o.Process.Node, record: &d.ticket.record}}
	}
	d.run()
	p.o.ActiveQueue.Done(j, p.toLocalTime(d.leader, d.nextDue))
}

// readDelegatedJob is readJob for a job that has a ticket.
func (p *Pool) readDelegatedJob(j *activequeue.Job) *Attempt {
	q := p.o.Dispatcher.ActiveLeader(j.Leadership)
	if q == nil {
		return nil
	}
	m, ok := p.largeMessages.readDelegated(q, j.ID, j.Recipients)
	if !ok || m.Held {
		return nil
	}
	due, current := q.DueAmong(m, j.Recipients)
	if !current || len(due) == 0 { // the next scan finds recipients that have just changed
		return nil
	}
	return p.NewAttempt(q, m, due)
}

// run asks the helpers until all recipients have an outcome, and otherwise records the best of their failures.
func (d *delegatedJob) run() {
	if !d.describeRoute() {
		d.recordDueTime(d.leader.Now().Add(time.Second))
		return
	}
	for _, helper := range d.orderHelpers() {
		if !d.tryHelper(helper) || len(d.pending) == 0 {
			return
		}
	}
	if d.ticket.ownJob != nil && len(d.task.Transmissions) == 0 {
		d.handBack()
		return
	}
	d.recordFailures()
}

// orderHelpers returns the helpers to ask. The usual one comes first, unless the last attempt has failed after the final
// dot and another has made fewer attempts.
func (d *delegatedJob) orderHelpers() (helpers []string) {
	helpers, d.unreachable = d.o.Queue.DelegationCandidates(d.leader.Shard())
	if d.ticket.helpers != nil {
		helpers = d.ticket.helpers
	}
	if i := slices.Index(helpers, d.causes(d.ticket.Cause.Key).Helper(d.ticket.Cause.Domain)); i > 0 {
		helpers = slices.Concat(helpers[i:], helpers[:i])
	}
	r := &d.m.Recipients[d.pending[0]]
	refused := d.ticket.site != nil && d.wasRefusedContent(d.ticket.site, r)
	if refused || isInDoubt(r) {
		claims := d.countClaims(d.m, d.pending[0])
		slices.SortStableFunc(helpers, func(a, b string) int { return claims[a] - claims[b] })
	}
	return helpers
}

// describeRoute adds this node's router and TLS requirements to the task. It returns false if the job's recipients
// must be routed again.
func (d *delegatedJob) describeRoute() bool {
	if d.ticket.Stage == delegation.Routing {
		d.task.Digests = d.rules.Load().Router.Digests()
		return true
	}
	places := d.o.Delegation.Route(d.workCtx, d.leader, d.m, d.pending)
	if len(places.Groups) != 1 || len(places.Unrouted)+len(places.Expanded) > 0 {
		return false
	}
	g := &places.Groups[0]
	d.targets = g.Targets()
	d.task.Router = g.Router
	d.task.NextHops = g.NextHops
	d.task.TLS = tlspolicy.MinLevels{}
	for _, t := range d.targets {
		for _, h := range t.Hosts {
			d.task.TLS.Add(d.workCtx, h.Policy(t.Policy), h.Name, h.Port)
		}
	}
	return true
}

// tryHelper lets one helper try the open recipients. It returns false if the job must end without asking the others.
func (d *delegatedJob) tryHelper(helper string) bool {
	const maxFruitless = 3 // a helper may need several transactions, or return a recipient untried
	for fruitless := 0; fruitless < maxFruitless; {
		untried := d.untriedBy(helper)
		if len(untried) == 0 {
			return true
		}
		switch d.runHelperSession(helper, untried) {
		case helperFinished: // its progress is checked below
		case helperUnsuitable:
			return true
		case helperUnreachable:
			d.unreachable = true
			return true
		case helperUnavailable:
			d.undecided = true
			return true
		case helperSuspended:
			d.o.ActiveQueue.Park(d.job.Key, nil, d.job.Deadline)
			return false
		case jobInterrupted:
			d.recordDueTime(d.leader.Now().Add(time.Second))
			return false
		}
		if len(d.untriedBy(helper)) == len(untried) {
			fruitless++
		}
	}
	d.undecided = true
	return true
}

// untriedBy returns the open recipients for which a node has no result, and for which one is still needed.
func (d *delegatedJob) untriedBy(node string) []uint32 {
	return slices.DeleteFunc(slices.Clone(d.pending), func(n uint32) bool {
		return isConfirmedByTwoNodes(d.results(n)) || slices.ContainsFunc(d.failures[n], func(f nodeFailure) bool { return f.node == node })
	})
}

// results returns the results of the nodes that have tried recipient n.
func (d *delegatedJob) results(n uint32) (results []nodeResult) {
	for _, f := range d.failures[n] {
		results = append(results, f.nodeResult)
	}
	return results
}

// isStillDue reports whether the open recipients should still be delivered now, under this leadership.
func (d *delegatedJob) isStillDue() bool {
	if d.o.Dispatcher.ActiveLeader(d.job.Leadership) == nil || !d.leader.IsDeliverable(d.m, d.pending) || d.NewAttempt(d.leader, d.m, nil).isOverdue() {
		return false
	}
	return len(d.o.Suspensions.Unsuspended(d.m, d.pending)) == len(d.pending)
}

// recordDueTime records that a recipient is due at t, keeping the earliest such time. It ignores the zero time.
func (d *delegatedJob) recordDueTime(t time.Time) {
	if !t.IsZero() && (d.nextDue.IsZero() || t.Before(d.nextDue)) {
		d.nextDue = t
	}
}

// markDecided records that a recipient has an outcome.
func (d *delegatedJob) markDecided(recipient uint32) {
	d.pending = slices.DeleteFunc(d.pending, func(n uint32) bool { return n == recipient })
}

// markHelped records that a helper has got further than this node, and decided the outcome of a recipient.
func (d *delegatedJob) markHelped(helper string, recipient uint32) {
	d.markDecided(recipient)
	if d.helped || d.ticket.isTurn { // by now, this node might succeed too
		return
	}
	d.helped = true
	if f := d.ticket.Failure; d.causes(f.Cause.Key).RecordHelp(f, helper) {
		d.o.Delegation.OnStarted(f, d.targets)
	}
}

// recordFailures records an outcome for each recipient that no node has delivered. It also updates the cause of the
// delegation if the usual helper was lost or all nodes failed alike.
func (d *delegatedJob) recordFailures() {
	now := d.leader.Now()
	usualHelper := d.causes(d.ticket.Cause.Key).Helper(d.ticket.Cause.Domain)
	helperLost := usualHelper != "" && d.unreachable && len(d.untriedBy(usualHelper)) > 0
	byRecorder := map[*Recorder][]outcome.Verdict{}
	for _, n := range d.pending {
		failures := d.failures[n]
		if len(failures) == 0 { // the delegation ends below, so the next attempt is a local one
			d.recordDueTime(now)
			continue
		}
		onlyOneResult := len(failures) == 1 && d.unreachable
		complete := (d.ticket.verdicts != nil || d.ticket.Stage != delegation.Routing) && !d.undecided && !onlyOneResult
		i, v := chooseResult(d.results(n), complete, &d.m.Recipients[n], now)
		watchedByBreaker := !d.ticket.Public && len(d.targets) > 0 && d.targets[0].Configured && isRejectionKind(v.Kind)
		unwatched := failures[i].node != d.o.Process.Node && !watchedByBreaker
		if v.Outcome == outcome.Deferred && !rejectsContent(&v) && len(d.task.Transmissions) == 0 && (helperLost || d.undecided || unwatched) {
			v.RetrySoon = true // nothing on this node would notice the recovery
		}
		v.RetryElsewhere = v.Transmitted && v.Reply.Transient()
		if isConfirmedByTwoNodes(d.results(n)) || (len(failures) > 1 && !d.unreachable && !d.undecided) {
			d.ticket.recordTriedEverywhere(breaker.Key{ID: d.job.ID, N: n})
		}
		byRecorder[failures[i].record] = append(byRecorder[failures[i].record], v)
	}
	if helperLost {
		d.causes(d.ticket.Cause.Key).RecordHelperLost(d.ticket.Cause.Domain)
	} else if d.failedAlike() {
		d.causes(d.ticket.Cause.Key).RecordFailureEverywhere(d.ticket.Failure)
	}
	for record, verdicts := range byRecorder {
		d.recordDueTime((*record)(d.m, verdicts))
	}
}

// failedAlike reports whether all failures are temporary, and no helper got further than this node.
func (d *delegatedJob) failedAlike() bool {
	for _, n := range d.pending {
		for _, f := range d.failures[n] {
			if f.Stage > d.ticket.Stage || f.Verdict.Outcome == outcome.Failed {
				return false
			}
		}
	}
	return !d.helped
}
