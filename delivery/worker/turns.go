package worker

import (
	"slices"

	"quorumta/delivery/activequeue"
	"quorumta/delivery/breaker"
	"quorumta/delivery/delegation"
	"quorumta/delivery/outcome"
	"quorumta/delivery/site"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// A failure after the final dot may depend on the node, but repeating it at once would cost a copy. Instead, the next new
// message goes through a helper as a trial, and the recipient's next attempt starts at a node that has not tried it.
// Whose turn it is follows from the message's history, and therefore survives restarts (PROTOCOL 79).

// afterDotVariant is the Failure.Variant of such failures.
const afterDotVariant = "(after the dot)"

// isTimeoutOrDisconnect reports whether an error of this kind is a timeout or a lost connection.
func isTimeoutOrDisconnect(kind event.ErrorKind) bool {
	return kind == event.ErrorTimeout || kind == event.ErrorLost
}

// isInDoubt reports whether the last attempt for r may have been broken off after the final dot.
func isInDoubt(r *state.Recipient) bool { return r.InDoubtCount > 0 && isTimeoutOrDisconnect(r.Error) }

// wasRefusedContent reports whether the last attempt for r may have got a reply to its final dot at s that another node
// might not get.
func (p *Pool) wasRefusedContent(s *site.Site, r *state.Recipient) bool {
	if !s.MayFollowDot(r.Error) {
		return false
	}
	reply, _ := r.Quote()
	v := outcome.Verdict{Outcome: outcome.Deferred, Kind: r.Error, Reply: reply, Class: s.Classify(r.Error, reply), HopRefused: reply.Permanent()}
	return p.dependsOnNode(s, delegation.Transaction, &v)
}

// countClaims returns how many attempts each node has made for recipient n.
func (p *Pool) countClaims(m *state.Message, n uint32) map[string]int {
	counts := map[string]int{}
	for _, claim := range p.largeMessages.claims(m, func() []state.Record { return p.o.Queue.LocalHistory(m.Accepted.ID) })[n] {
		if claim.Delegation.Helper != "" {
			counts[claim.Delegation.Helper]++
		} else {
			counts[claim.By.Node]++
		}
	}
	return counts
}

// ticketBeforeAttempt returns a ticket if a helper should make the attempt instead of this node, and otherwise nil.
func (p *Pool) ticketBeforeAttempt(a *Attempt, j *activequeue.Job) (t *Ticket) {
	isFirstStep := !a.round.HelpersAsked && len(a.round.Transmissions) == 0
	if p.o.Delegation.Send == nil || a.session != nil || !isFirstStep {
		return nil
	}
	if a.Message.Recipients[a.recipients[0]].Tries > 0 {
		t = p.ticketForTurn(a, j.Queue.Site)
	} else if !p.o.Delegation.Causes.IsEmpty() {
		t = p.ticketForTrial(a, j.Queue.Site)
	}
	if t != nil {
		t.ownJob = new(*j)
		t.site = j.Queue.Site
	}
	return t
}

// ticketForTrial returns a ticket if a new message is needed to compare this node with another.
func (p *Pool) ticketForTrial(a *Attempt, s *site.Site) *Ticket {
	f, number := p.causes(s.Key()).TakeTrial()
	helpers, _ := p.o.Queue.DelegationCandidates(a.leader.Shard())
	if number == 0 || len(helpers) == 0 || p.isBlockedAt(s) {
		return nil
	}
	first := (number - 1) % len(helpers)
	return &Ticket{Failure: f, helpers: slices.Concat(helpers[first:], helpers[:first])}
}

// ticketForTurn returns a ticket if the attempt follows a failure after the final dot, and it is a helper's turn. A
// refusal needs one attempt by each node, while the nodes keep taking turns after doubts.
func (p *Pool) ticketForTurn(a *Attempt, s *site.Site) *Ticket {
	n := a.recipients[0]
	r := &a.Message.Recipients[n]
	inDoubt := isInDoubt(r) && !p.isBlockedAt(s)
	if !inDoubt && !p.wasRefusedContent(s, r) {
		return nil
	}
	standing := s.Breaker().StandingOf(breaker.Key{ID: a.Message.Accepted.ID, N: n})
	claims := p.countClaims(a.Message, n)
	helpers, _ := p.o.Queue.DelegationCandidates(a.leader.Shard())
	helpers = slices.DeleteFunc(helpers, func(h string) bool { return claims[h] >= claims[p.o.Process.Node] || (claims[h] > 0 && !inDoubt) })
	if len(helpers) == 0 || standing == breaker.OutageEnded {
		return nil
	}
	f := failureAfterDot(s, r.Host, r.Reply.Describe())
	return &Ticket{Failure: f, helpers: helpers, isTurn: true, awaitsEvidence: standing == breaker.Undecided}
}

// failureAfterDot describes a failure at a host of s.
func failureAfterDot(s *site.Site, host, summary string) delegation.Failure {
	return delegation.Failure{
		Cause: delegation.Cause{Key: s.Key()}, Stage: delegation.Transaction, Subject: "next hop " + host,
		Reason: summary, Summary: summary, Variant: afterDotVariant, Public: hopOf(s) == delegation.Public, Sticky: true, Sporadic: true,
	}
}

// requestTrial has the next new message show whether another node gets further than this one did with v.
func (a *Attempt) requestTrial(v *outcome.Verdict) {
	if !a.pool.canDelegate(a) {
		return
	}
	f := failureAfterDot(a.site, a.Host, a.quoteReply(v))
	f.Deferral = v.Outcome != outcome.InDoubt
	a.pool.causes(f.Cause.Key).RequestTrial(f)
}

// requestTrialAfterDoubt calls requestTrial if the next hop has left a recipient's first attempt in doubt.
func (a *Attempt) requestTrialAfterDoubt(verdicts []outcome.Verdict) {
	i := slices.IndexFunc(verdicts, func(v outcome.Verdict) bool { return v.Outcome == outcome.InDoubt && !v.Interrupted })
	if i < 0 {
		return
	}
	if doubts := a.Message.Recipients[verdicts[i].Recipient].InDoubtCount; doubts == 0 || (doubts == 1 && a.isSecondTry()) {
		a.requestTrial(&verdicts[i])
	}
}

// awaitOtherNode makes a refusal that may depend on the node wait for the next attempt. A rejection stands if another node
// has had it too, if othersFailed says that none can try, or after maxConfirmWait.
func (a *Attempt) awaitOtherNode(v *outcome.Verdict, othersFailed bool) {
	r := &a.Message.Recipients[v.Recipient]
	if v.Outcome != outcome.Failed { // the breaker schedules rejections, and mail that has met an outage
		judged := a.breakerResultOf(v)
		v.RetryElsewhere = v.Reply.Transient() && (judged == nil || !judged.RetryEarly)
		return
	}
	if othersFailed {
		return
	}
	if !breaker.SameCodes(r.Reply, v.Reply) {
		v.Outcome = outcome.Deferred
		v.RetryElsewhere = true
		return
	}
	claims := a.pool.countClaims(a.Message, v.Recipient)
	delete(claims, a.By.Node)
	if end := r.FirstFailed.Add(maxConfirmWait); len(claims) == 0 && a.leader.Now().Before(end) {
		v.Outcome = outcome.Deferred
		v.WaitUntil = end
	}
}

// handBack gives the open recipients to this node, because no helper has got as far as their final dot.
func (d *delegatedJob) handBack() {
	j := *d.ticket.ownJob
	j.Recipients = d.pending
	j.Round.HelpersAsked = true
	j.Round.HelpersFailed = !d.unreachable && !d.undecided
	if d.o.ActiveQueue.Add(&j, d.ticket.site) {
		d.Start(j.Queue)
	}
}
