package worker

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"quorumta/delivery/activequeue"
	"quorumta/delivery/breaker"
	"quorumta/delivery/delegation"
	"quorumta/delivery/failover"
	"quorumta/delivery/outcome"
	"quorumta/delivery/retry"
	"quorumta/delivery/site"
	"quorumta/delivery/transport"
	"quorumta/mail"
	"quorumta/queue/event"
)

// hopOf returns the kind of next hop that a destination is.
func hopOf(s *site.Site) delegation.Hop {
	switch {
	case len(s.Hosts()) == 0:
		return delegation.Mailbox
	case s.HasConfiguredHosts():
		return delegation.Configured
	}
	return delegation.Public
}

// blockKeyOf returns the name under which blocks by a public destination are recorded.
func blockKeyOf(s *site.Site) string { return cmp.Or(s.Provider(), s.BaseKey()) }

// causes returns the causes in the record with the given key.
func (p *Pool) causes(key string) *delegation.Causes { return p.o.Delegation.Causes.CausesAt(key) }

// isBlockedAt reports whether s is a public destination that has recently blocked or throttled this node.
func (p *Pool) isBlockedAt(s *site.Site) bool {
	return hopOf(s) == delegation.Public && p.causes(blockKeyOf(s)).IsBlocked()
}

// dependsOnNode reports whether another node might do better than a verdict at the destination s.
func (p *Pool) dependsOnNode(s *site.Site, stage delegation.Stage, v *outcome.Verdict) bool {
	if v.Outcome == outcome.Delivered {
		return false
	}
	if pattern, _ := s.MatchPattern(v.Reply); pattern != nil && v.Reply.Code != 0 {
		return false // the administrator has declared the reply to be throttling
	}
	return isNodeFailure(v, stage, hopOf(s)) && !p.isBlockedAt(s)
}

// needsOtherNode reports whether another node should try the recipient of a verdict. Each node gets one try at an
// isolated deferral, and rejected content only one second opinion, unless a helper is known to do better.
func (a *Attempt) needsOtherNode(v *outcome.Verdict) bool {
	if a.withheld && a.session != nil {
		return true
	}
	if a.site == nil || !a.pool.dependsOnNode(a.site, a.stage, v) {
		return false
	}
	alreadyTried := rejectsContent(v) && !v.Transmitted && breaker.SameCodes(a.Message.Recipients[v.Recipient].Reply, v.Reply)
	if r := a.breakerResultOf(v); r != nil && r.TriedEverywhere && a.session == nil {
		alreadyTried = alreadyTried || !a.leader.WasRetried(a.Message.Accepted.ID)
	}
	return !alreadyTried || a.pool.causes(a.site.Key()).IsDelegated()
}

// breakerResultOf returns the circuit breaker's result for the recipient of a verdict, or nil.
func (a *Attempt) breakerResultOf(v *outcome.Verdict) *breaker.Result {
	i := slices.IndexFunc(a.breakerResults, func(r breaker.Result) bool { return r.N == v.Recipient })
	if i < 0 {
		return nil
	}
	return &a.breakerResults[i]
}

// isUnusable reports whether a destination is down for a reason that may depend on this node.
func (p *Pool) isUnusable(s *site.Site) bool {
	if s.Readiness() != site.Down {
		return false
	}
	cause, _ := s.Failing()
	return p.dependsOnNode(s, delegation.Connecting, &siteVerdicts(s, []uint32{0}, outcome.Deferred, cause)[0])
}

// recordBlocks remembers if any host of a public destination has objected to this node during the attempt.
func (w *worker) recordBlocks(verdicts []outcome.Verdict) {
	refusesSession := func(t failover.Try) bool { return t.Fault == failover.NoSession && t.Class.Scope != "" }
	blocks := func(v outcome.Verdict) bool { return delegation.IsBlock(v.Kind, v.Class) }
	if !slices.ContainsFunc(verdicts, blocks) && !slices.ContainsFunc(w.history.Tries, refusesSession) {
		return
	}
	if s := w.destQueue.Site; hopOf(s) == delegation.Public {
		w.causes(blockKeyOf(s)).RecordBlock()
	}
}

// recordProgress records whether the transaction that began at the given time has delivered mail, or has stalled before
// the content. A later timeout may depend on the message's size, so other deliveries say nothing about it.
func (w *worker) recordProgress(a *Attempt, x *transaction, began time.Time) {
	a.stalledAt = time.Time{}
	a.stalledInEnvelope = false
	if e, ok := errors.AsType[*transport.Error](x.err); ok && e.Timeout() && !e.Local && e.Phase < transport.PhaseContent {
		a.stalledAt = began
		a.stalledInEnvelope = e.Phase == transport.PhaseMail || e.Phase == transport.PhaseRcpt
	}
	if w.o.Delegation.Send != nil && x.result.AnyDelivered() {
		w.causes(a.site.Key()).RecordOwnDelivery(w.dialedAt, began)
	}
}

// canDelegate reports whether a helper could take over after a timeout of the attempt.
func (p *Pool) canDelegate(a *Attempt) bool {
	return p.o.Delegation.Send != nil && a.session == nil && !p.isBlockedAt(a.site) && p.HasHelper(a.leader.Shard())
}

// hasOtherReplicas reports whether a helper could make a later attempt, even if it is down now.
func (p *Pool) hasOtherReplicas(a *Attempt) bool {
	ready, missing := p.o.Queue.DelegationCandidates(a.leader.Shard())
	return p.o.Delegation.Send != nil && (len(ready) > 0 || missing)
}

// causesAt returns the causes that can affect mail from a sender to a recipient at a destination.
func causesAt(s *site.Site, sender, recipient mail.Address) [3]delegation.Cause {
	return [...]delegation.Cause{
		{Key: s.Key()},
		{Key: s.Key(), Domain: recipient.Domain},
		{Key: delegation.SigningKey, Domain: sender.Domain},
	}
}

// planDelegation selects the recipients that another node may deliver, and changes their verdicts to Returned. It
// returns nil if there are none. It also records what has worked on this node.
func (w *worker) planDelegation(a *Attempt, verdicts []outcome.Verdict) *Ticket {
	w.recordBlocks(verdicts)
	if a.session != nil {
		return nil
	}
	var failed []*outcome.Verdict
	var afterDot *outcome.Verdict
	for i := range verdicts {
		switch v := &verdicts[i]; {
		case a.isSecondTry() || !a.needsOtherNode(v):
		case a.mayPassOn(v):
			failed = append(failed, v)
		case w.hasOtherReplicas(a):
			a.awaitOtherNode(v, a.round.HelpersFailed)
			afterDot = v
		}
	}
	if afterDot != nil && a.Message.Recipients[afterDot.Recipient].Tries == 0 {
		defer a.requestTrial(afterDot) // after the successes below
	}
	if len(failed) == 0 && w.o.Delegation.Causes.IsEmpty() {
		return nil
	}
	worked := w.recordSuccesses(a, verdicts)
	if len(failed) == 0 {
		return nil
	}
	var local []outcome.Verdict
	for _, v := range failed {
		local = append(local, *v)
	}
	ticket := a.NewTicket(a.describeFailure(failed[0]), local)
	if ticket == nil {
		return nil
	}
	if !worked[ticket.Cause] {
		w.causes(ticket.Cause.Key).CountDeferral(ticket.Failure)
	}
	ticket.site = a.site
	ticket.refused = map[uint32]mail.Reply{}
	for _, v := range failed {
		if r := a.breakerResultOf(v); r != nil && r.RetryEarly && v.Reply.Code != 0 && !a.leader.WasRetried(r.ID) {
			ticket.refused[v.Recipient] = mail.Reply{Code: v.Reply.Code, Enhanced: v.Reply.Enhanced}
		}
		*v = returnedAfter(a.By.Node, v)
	}
	return ticket
}

// recordSuccesses records one success for each cause that a delivered recipient has got past, and returns those causes.
func (w *worker) recordSuccesses(a *Attempt, verdicts []outcome.Verdict) map[delegation.Cause]bool {
	worked := map[delegation.Cause]bool{}
	for i := range verdicts {
		v := &verdicts[i]
		if v.Outcome != outcome.Delivered {
			continue
		}
		for _, c := range causesAt(a.site, a.Message.Accepted.Envelope.From, a.Message.Recipients[v.Recipient].Address) {
			if !worked[c] {
				worked[c] = true
				w.causes(c.Key).RecordSuccess(c.Domain)
			}
		}
	}
	return worked
}

// returnedAfter returns the verdict that ends a claim after a failure for which other nodes are asked.
func returnedAfter(node string, v *outcome.Verdict) outcome.Verdict {
	text := "asking the other nodes after this failure on " + node + ": " + v.Reply.Describe()
	return outcome.Verdict{Recipient: v.Recipient, Outcome: outcome.Returned, Reply: mail.Reply{Text: text}}
}

// describeFailure returns the failure behind a verdict of a delivery attempt. It shares no memory with the message.
func (a *Attempt) describeFailure(v *outcome.Verdict) delegation.Failure {
	s := a.site
	sender := a.Message.Accepted.Envelope.From
	f := delegation.Failure{
		Cause: delegation.Cause{Key: s.Key()}, Stage: a.stage, Subject: "transport " + a.Transport, Reason: v.Reply.Describe(),
		Summary: a.quoteReply(v), Variant: sender.String(), Public: hopOf(s) == delegation.Public, Sticky: v.Outcome == outcome.Deferred,
		Sporadic: a.stage == delegation.Transaction && v.Reply.Transient() && !v.HopRefused,
	}
	f.Deferral = f.Sporadic
	if v.Reply.Code == 0 {
		f.StalledAt = a.stalledAt
	}
	if len(a.hosts) > 0 {
		f.Subject = "next hop " + a.hosts[0].Name
	}
	switch {
	case a.stage == delegation.Signing:
		f.Cause = delegation.Cause{Key: delegation.SigningKey, Domain: strings.Clone(sender.Domain)}
		f.Subject = "signing"
		f.Public = false
	case a.stage == delegation.Connecting:
		f.Variant = ""
		if !f.Public {
			f.Check = a.pool.newConnectionCheck(s)
			f.CheckOften = true
		}
	case retry.ClassOf(v.Kind) != retry.Host: // a hop that refuses to relay still accepts its own domains
		f.Cause.Domain = strings.Clone(a.Message.Recipients[v.Recipient].Address.Domain)
	}
	if check := a.newEnvelopeCheck(v); check != nil {
		f.Check = check
		f.CheckOften = !a.stalledInEnvelope // while a check stalls, new mail is tried here and stalls too
	}
	return f
}

// newEnvelopeCheck returns a function that reports whether a configured hop has begun to accept the envelope that it
// refused with v, or to answer the one at which it stalled. It returns nil if v is any other verdict.
func (a *Attempt) newEnvelopeCheck(v *outcome.Verdict) func(context.Context) bool {
	r := a.breakerResultOf(v)
	if r == nil || (!a.isEnvelopeReply(v) && !a.stalledInEnvelope) {
		return nil
	}
	e := r.Envelope.Clone()
	s := a.site
	suspensions := a.pool.o.Suspensions
	stalled := v.Reply.Code == 0 && a.stalledInEnvelope
	return func(ctx context.Context) bool {
		if suspensions.IsSuspended(s) || !s.Breaker().TakeAttempt() {
			return false
		}
		if stalled {
			return s.ReplyTo(ctx, e).Code != 0 // the recipient may not exist
		}
		return s.Accepts(ctx, e)
	}
}

// newConnectionCheck returns a function that reports whether this node can open a session with s.
func (p *Pool) newConnectionCheck(s *site.Site) func(context.Context) bool {
	return func(ctx context.Context) bool {
		last, failing := s.Failing()
		refused := failing && last.Kind == event.ErrorGreeting
		if p.o.Suspensions.IsSuspended(s) || (refused && !s.Breaker().TakeAttempt()) {
			return false
		}
		reachable, _ := s.Probe(ctx)
		return reachable
	}
}

// NewTicket returns the ticket with which other nodes are asked about failures of the attempt. It returns nil if the
// verdicts should be recorded as they are. If delegation is enabled, it records the failure in either case.
func (a *Attempt) NewTicket(f delegation.Failure, verdicts []outcome.Verdict) *Ticket {
	p := a.pool
	if p.o.Delegation.Send == nil {
		return nil
	}
	p.causes(f.Cause.Key).RecordFailure(f)
	permanent := slices.ContainsFunc(verdicts, func(v outcome.Verdict) bool { return v.Outcome == outcome.Failed })
	// A deferral that all nodes have had may have been about another recipient.
	untested := f.Sporadic && a.Message.Recipients[verdicts[0].Recipient].Tries == 0
	if !permanent && !untested && p.causes(f.Cause.Key).IsPaused(f) && !a.leader.WasRetried(a.Message.Accepted.ID) {
		return nil
	}
	ready, missing := p.o.Queue.DelegationCandidates(a.leader.Shard())
	if len(ready) == 0 && (!permanent || !missing) {
		p.causes(f.Cause.Key).RecordHelperLost(f.Cause.Domain)
		return nil
	}
	return &Ticket{Failure: f, verdicts: verdicts, record: a.newLateRecorder(verdicts)}
}

// shortenBackoff lets the attempt's destination be tried when the retry rules say so. An early retry waits for the
// backoff instead.
func (a *Attempt) shortenBackoff(verdicts []outcome.Verdict, nextDue time.Time) {
	early := slices.ContainsFunc(verdicts, func(v outcome.Verdict) bool { return v.RetrySoon })
	if a.site != nil && !nextDue.IsZero() && !early {
		a.site.ShortenBackoff(a.pool.toLocalTime(a.leader, nextDue))
	}
}

// TicketForKnownFailure returns a ticket if mail for s should go to a helper without a local attempt, and otherwise nil.
// Mail that has been deferred before gets its own attempt, unless the destination is down.
func (p *Pool) TicketForKnownFailure(j *activequeue.Job, s *site.Site, sender, recipient mail.Address, deferred bool) *Ticket {
	if p.o.Delegation.Causes.IsEmpty() {
		return nil
	}
	ticket := p.ticketIfDown(j, s)
	if ticket == nil && !deferred && j.Upstreams == nil && !p.isBlockedAt(s) {
		for _, c := range causesAt(s, sender, recipient) {
			if f, skipLocalAttempt, _ := p.causes(c.Key).ActiveFailure(c.Domain); skipLocalAttempt {
				ticket = &Ticket{Failure: f, site: s}
			}
		}
	}
	if ticket == nil || !p.HasHelper(j.Leadership.Shard) {
		return nil
	}
	return ticket
}

// HasHelper reports whether another replica of the shard is ready to deliver for this node.
func (p *Pool) HasHelper(shard uint16) bool {
	ready, _ := p.o.Queue.DelegationCandidates(shard)
	return len(ready) > 0
}

// ticketIfDown returns a ticket if all of a job's destinations are down, and a helper is known to deliver instead.
func (p *Pool) ticketIfDown(j *activequeue.Job, s *site.Site) *Ticket {
	sites := []*site.Site{s}
	if j.Upstreams != nil {
		sites = j.Upstreams.Sites
	}
	for _, one := range sites {
		f, _, active := p.causes(one.Key()).ActiveFailure("")
		if active && p.FirstUsable(sites) < 0 && p.isUnusable(one) {
			return &Ticket{Failure: f, site: one}
		}
	}
	return nil
}

// DelegateBacklog passes the jobs that wait for a destination that is down or stalls to the helper that delivers there.
func (p *Pool) DelegateBacklog() {
	if p.o.Delegation.Causes.IsEmpty() {
		return
	}
	hasHelper := map[uint16]bool{}
	for _, shard := range p.o.Queue.HostedShards() {
		hasHelper[shard] = p.HasHelper(shard)
	}
	for _, dq := range p.o.ActiveQueue.Backlogged() {
		f, skipLocalAttempt, active := p.causes(dq.Site.Key()).ActiveFailure("")
		stalls := skipLocalAttempt && f.Stage == delegation.Transaction && !p.isBlockedAt(dq.Site)
		if !active || (!stalls && !p.isUnusable(dq.Site)) {
			continue
		}
		stuck := func(j *activequeue.Job) bool {
			return j.Session == nil && hasHelper[j.Leadership.Shard] && (j.Upstreams == nil || p.FirstUsable(j.Upstreams.Sites) < 0)
		}
		ticket := &Ticket{Failure: f, site: dq.Site}
		for _, j := range p.o.ActiveQueue.TakeWaiting(dq, stuck) {
			p.Delegate(*j, ticket)
			p.o.ActiveQueue.Done(j, time.Time{})
		}
	}
}
