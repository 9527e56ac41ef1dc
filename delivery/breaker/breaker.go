package breaker

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"quorumta/mail"
	"quorumta/policy/providers"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

const (
	// maxGroups limits the groups of a hop. Further replies are grouped without their codes.
	maxGroups = 32
	// maxHopPause is how long a rate limit pauses the whole hop before it pauses only the senders that meet it.
	maxHopPause = 4 * time.Second
	// pausedDomains is the number of refused domains from which a sender is paused for all outside domains.
	pausedDomains = 3
)

// Key identifies a queued recipient.
type Key struct {
	ID mail.MessageID
	N  uint32
}

// Transaction is a mail transaction with the hop.
type Transaction struct {
	Host      string
	StartedAt time.Time
	// Application owns the message.
	Application mail.Application
	// HasUpstreams is set if refused recipients can go to another upstream, and Delegated if another node leads the shard.
	HasUpstreams, Delegated bool
	// Helped is set if a helper has just made the transaction for this node.
	Helped  bool
	Results []Result
	// LoadHistory, unless nil, returns some of the hop's latest outcomes from the message history.
	LoadHistory func() []PastOutcome
	// Judge sets Recovering if a delivery suggests that an outage has ended.
	Recovering bool
}

// Result is the hop's response for one recipient.
type Result struct {
	Key
	// Envelope is what the hop saw, and QueuedEnvelope the same before the transport rewrote it.
	Envelope
	QueuedEnvelope Envelope
	// Reply is positive if the recipient was delivered. Otherwise Kind and Class describe it, and Rejected is set if
	// it would bounce the recipient. A failure without a Kind is ignored.
	Reply    mail.Reply
	Kind     event.ErrorKind
	Class    providers.Class
	Rejected bool
	// Transmitted is set if the reply is to the final dot.
	Transmitted bool
	// PreviousReply is the reply that last deferred the recipient, and FirstFailed the local time of its first failure.
	PreviousReply mail.Reply
	FirstFailed   time.Time
	// Tries counts its deferrals so far.
	Tries int
	// OtherNodeReply is the reply with which the recipient has just failed permanently on another node or upstream.
	OtherNodeReply mail.Reply

	// Judge sets the remaining fields, and may change Reply and Class.
	//
	// MustWait is set if the hop has refused the recipient, which must be deferred. Doubtful is set if neither the
	// wording nor probes rule out that the hop objects to the mail itself.
	MustWait, Doubtful bool
	// Partial is set if the hop has been accepting other mail amid failures like this one.
	Partial bool
	// RetryEarly is set if the recipient is retried ahead of its schedule, and TriedEverywhere if the other nodes need not
	// be asked about it again.
	RetryEarly, TriedEverywhere bool
	// Pause, unless 0, replaces the retry rules' interval, so that rejected content is not transmitted in between.
	Pause time.Duration

	// domainAccepted is set if the hop has just accepted another envelope for the recipient's domain, and
	// domainRefused if it has given one the same reply.
	domainAccepted, domainRefused bool
}

// isRepeated reports whether the recipient was last deferred with the same codes.
func (r *Result) isRepeated() bool { return r.Tries > 0 && SameCodes(r.PreviousReply, r.Reply) }

// NewResult returns the Result for recipient n of m, without a response.
func NewResult(m *state.Message, n uint32, firstFailed time.Time) Result {
	r := &m.Recipients[n]
	return Result{
		Key: Key{m.Accepted.ID, n}, QueuedEnvelope: Envelope{m.Accepted.Envelope.From, r.Address},
		PreviousReply: r.ReplyWithRemark(), FirstFailed: firstFailed, Tries: int(r.Tries),
	}
}

// Refusal describes the failures that are blamed on a hop.
type Refusal struct {
	// Since is when the hop began to fail in this way.
	Since time.Time
	Host  string
	Kind  event.ErrorKind
	Reply mail.Reply
}

// Breaker holds the transactions in the record of one next hop and login. It is safe for concurrent use.
type Breaker struct {
	now             func() time.Time
	notify          func()
	created         time.Time
	loadHistoryOnce sync.Once

	mu         sync.Mutex // guards all below, and is not held during probes
	deliveries recentDeliveries
	groups     []*group
	budget     budget
	// pastOutcomes holds the recalled outcomes, oldest first.
	pastOutcomes []PastOutcome
	// probeQuotaUsedUntil is when the probes for everyday failures would have been sent at one per probeInterval.
	probeQuotaUsedUntil time.Time
	// wasOpen is the state that Poll last reported.
	wasOpen bool
}

// New returns an empty record. notify is called when Poll has work to do, and must not block.
func New(now func() time.Time, notify func()) *Breaker {
	return &Breaker{now: now, notify: notify, created: now()}
}

// Judge records a transaction, and decides what happens to the recipients that were not delivered.
func (b *Breaker) Judge(t *Transaction, probe Probe) {
	for i := range t.Results {
		if r := &t.Results[i]; r.Reply.Positive() {
			b.recordDelivery(t, r)
		}
	}
	p := prober{probe: probe}
	for i := range t.Results {
		r := &t.Results[i]
		if r.Reply.Positive() || r.Kind == event.ErrorNone {
			continue
		}
		if h := hintOf(r); h != hintFinal {
			b.recordFailure(t, r, h, b.investigate(t, r, h, &p))
		}
	}
}

// Adopt adds the deferrals in t, which an earlier leader or a helper node has judged, to their failure groups. It skips
// recipients that are already waiting here, unless a helper has made their early retry, and replies that cannot indicate an outage.
//
// After a restart or an election, only a stored reply that IsAnnotated shows an outage. Rejected content whose wait
// ends while its shard has no leader is transmitted once more, because the new leader may not know of an outage yet.
func (b *Breaker) Adopt(t *Transaction) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i := range t.Results {
		r := &t.Results[i]
		h := hintOf(r)
		known := slices.ContainsFunc(b.groups, func(g *group) bool {
			f := g.waiters[r.Key]
			return f != nil && !f.delegated && !(t.Helped && f.due && g.transmitted)
		})
		if h == hintFinal || known {
			continue
		}
		g := b.groupLocked(r, h)
		if len(g.waiters) > 0 { // a stored reply does not tell DATA from the final dot
			r.Transmitted = g.transmitted
		}
		f := g.add(t, r, b.now())
		f.tries = max(f.tries, r.Tries)
	}
}

// recordDelivery records that the hop has accepted the recipient of r. In each failure group, it ends the sender's
// pause and removes the recipient from the waiters. If the delivery suggests that an outage has ended, it schedules
// retries of other waiters and sets t.Recovering.
func (b *Breaker) recordDelivery(t *Transaction, r *Result) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, g := range b.groups {
		delete(g.limitedSenders, senderOf(r.QueuedEnvelope.From))
		f := g.waiters[r.Key]
		if f != nil {
			g.remove(f)
			g.Since = b.now()
		}
		if f != nil && f.status == following {
			g.creditDomain(f.domain, releaseFactor)
		}
		if !isExempt(r.Envelope) {
			g.endSilence(b.deliveries.lastDeliveredAt, t.StartedAt)
			g.recordAcceptance(domainOf(r.QueuedEnvelope.To), t.StartedAt, false)
		}
		if f != nil && (f.retryEarly || g.rejected) {
			t.Recovering = t.Recovering || (f.retryEarly && g.hint != hintLimit && g.releasedAt.Before(g.suspectedAt))
			g.release(b.now())
			b.budget = budget{}
			b.budget.spend(b.now())
		} else if g.sampling && !isExempt(r.Envelope) && g.isFirstDelivery(&b.deliveries, domainOf(r.QueuedEnvelope.To), t.StartedAt) && g.requestSample() {
			t.Recovering = true
		}
		if f != nil || g.hint.blamesMail() {
			g.evidence = slices.DeleteFunc(g.evidence, func(f *failure) bool { return f.bounced })
		}
	}
	if !isExempt(r.Envelope) {
		b.deliveries.add(r, t.StartedAt)
	}
}

// groupLocked returns the group for failures like r, and creates it if necessary.
func (b *Breaker) groupLocked(r *Result, h hint) *group {
	s := signature{r.Kind, h, r.Rejected, r.Reply.Code, r.Reply.Enhanced}
	matches := func(g *group) bool { return g.signature == s }
	if len(b.groups) >= maxGroups && !slices.ContainsFunc(b.groups, matches) {
		s = signature{kind: r.Kind, hint: h, rejected: r.Rejected}
	}
	if i := slices.IndexFunc(b.groups, matches); i >= 0 {
		return b.groups[i]
	}
	g := newGroup(s, b.now())
	b.groups = append(b.groups, g)
	b.notify()
	return g
}

// recordFailure adds the failure r to its group, given the hint from its wording and the finding of investigate. It
// then decides whether the recipient bounces or waits, and stores that in the output fields of r.
func (b *Breaker) recordFailure(t *Transaction, r *Result, h hint, found finding) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := b.now()
	g := b.groupLocked(r, h)
	f := g.add(t, r, now)
	f.confirmed = f.confirmed || (found == hopAtFault && r.Rejected)
	f.isolated = f.isolated || found == mailAtFault
	if found == mailAtFault && r.Rejected {
		g.dismiss(f)
		if h == hintMailbox {
			b.deliveries.remove(f.domain, r.To)
		}
		return
	}
	if found == hopAtFault && g.probedAt.Before(f.At) && len(g.evidence) == 1 {
		g.probedAt = now // the probes ran before the failure was recorded
	}
	a := g.assess(&b.deliveries, now)
	if a.outage && !f.isolated {
		b.displaceOthersLocked(g, f)
	}
	if r.Rejected && !g.mustWait(f, a, now) {
		g.bounce(f, now)
		return
	}
	// Greylisting ends later for a recipient whose first attempt was later than that of the one just delivered.
	premature := h == hintGreylisting && now.Sub(g.releasedAt) < doubtInterval && now.Sub(f.At) < maxEvidenceWait
	if a.suspected {
		b.startSamplingLocked(g, now)
		f.retryEarly = !f.isolated
	} else if !g.isDraining(now) && !premature {
		g.endEarlyRetries(f)
	}
	r.RetryEarly = f.retryEarly
	r.TriedEverywhere = !f.retryEarly && now.Sub(f.triedEverywhereAt) < evidenceTTL
	r.Partial = b.deliveries.lastDeliveredAt.After(g.Since) && now.Sub(b.deliveries.lastDeliveredAt) < maxInterval
	r.MustWait = r.Rejected || (h == hintAccess && inTransaction(r.Kind))
	r.Doubtful = r.MustWait && h != hintAccess && !f.confirmed
	if g.judgesContent() && !a.shared && !t.HasUpstreams {
		r.Pause = max(a.maxWait-now.Sub(f.At), minSampleInterval)
	}
	if h == hintLimit && !t.HasUpstreams && !t.Delegated {
		g.limitSender(f, r, now)
	}
	if g.needsAnnotation(f, a) {
		r.Reply = annotate(r.Reply)
	}
	if !r.MustWait || (!a.shared && !f.confirmed) {
		return
	}
	g.retractBounces(now)
	if r.Class.Scope.IsNarrow() { // it must count against neither the address nor the submitter
		r.Class = providers.Class{Meaning: providers.Trouble, Scope: providers.ScopeAccount, Action: providers.Retry, Temporary: true}
	}
}

// needsAnnotation reports whether the stored reply must tell helpers and later leaders that other mail fails too.
func (g *group) needsAnnotation(f *failure, a assessment) bool {
	switch {
	case g.hint == hintAccess || !inTransaction(g.kind):
		return false // the reply itself says so
	case g.rejected:
		return f.confirmed || a.widespread || (a.shared && g.hint.blamesMail())
	}
	return a.outage && slices.Contains(g.evidence, f)
}

// RecordTriedEverywhere records that no other node could deliver a recipient either. b may be nil.
func (b *Breaker) RecordTriedEverywhere(k Key) {
	b.eachGroup(func(g *group) {
		if f := g.waiters[k]; f != nil {
			f.triedEverywhereAt = b.now()
		}
	})
}

// ShouldDeclineHelp reports whether this node should not repeat a leader's attempt, whose replies are in t. That is so
// if the hop keeps giving this node the same replies, and the budget is spent. It may set the host and error kinds in
// t, and takes an attempt from the budget if one is left.
func (b *Breaker) ShouldDeclineHelp(t *Transaction) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := b.now()
	for i := range t.Results {
		r := &t.Results[i]
		groupIndex := slices.IndexFunc(b.groups, func(g *group) bool {
			if g.code != r.Reply.Code || g.enhanced != r.Reply.Enhanced || len(g.waiters) == 0 {
				return false
			}
			deliveredSince := b.deliveries.deliveredSinceChecker(1)(domainOf(r.QueuedEnvelope.To), g.lastFailure)
			return !deliveredSince &&
				(r.isRepeated() || g.trustsProbes(&b.deliveries, domainOf(r.QueuedEnvelope.To), now) || g.assess(&b.deliveries, now).widespread)
		})
		if groupIndex < 0 {
			return false
		}
		r.Kind = b.groups[groupIndex].kind
		t.Host = b.groups[groupIndex].Host
	}
	return !b.budget.take(now)
}

// senderLimit describes a sender that has met a limit, and has had no mail accepted since.
type senderLimit struct {
	since time.Time
	// domains lists the recipient domains for which the sender is paused, because of reply.
	domains []string
	reply   mail.Reply
	class   providers.Class
}

// limitSender narrows a quota or a lasting rate limit to the sender that has met it. If the limit is that of our
// account, each sender is paused in turn.
func (g *group) limitSender(f *failure, r *Result, now time.Time) {
	l := g.limitedSenders[f.sender]
	if l == nil && len(g.limitedSenders) >= maxEvidence {
		return
	}
	if l == nil {
		l = &senderLimit{since: now}
		g.limitedSenders[f.sender] = l
	}
	if r.Class.Meaning != providers.Quota && now.Sub(l.since) < maxHopPause {
		return
	}
	if l.reply.Code == 0 { // mail that was released before the limit was met again must wait too
		g.retryCredit = 0
		for _, other := range g.waiters {
			other.due = other.due && other.sender != f.sender
		}
	}
	r.Class.Scope = providers.ScopeSender
	r.Class.Action = providers.Wait
	l.reply = r.Reply
	l.class = r.Class
	if !slices.Contains(l.domains, f.domain) {
		l.domains = prepend(l.domains, f.domain, maxDomains)
	}
}

// ShouldWithhold reports whether t must not be attempted because its sender is paused. If so, it fills in the reply that
// caused the pause, and the recipients wait like those that got it.
func (b *Breaker) ShouldWithhold(t *Transaction) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, g := range b.groups {
		senderPause := g.limitedSenders[senderOf(t.Results[0].QueuedEnvelope.From)]
		mayPass := func(r Result) bool {
			domain := domainOf(r.QueuedEnvelope.To)
			paused := slices.Contains(senderPause.domains, domain) || (len(senderPause.domains) >= pausedDomains && !b.deliveries.isSenderDomain(domain))
			f := g.waiters[r.Key]
			return !paused || (f != nil && f.due)
		}
		if senderPause == nil || slices.ContainsFunc(t.Results, mayPass) {
			continue
		}
		t.Host = g.Host
		for i := range t.Results {
			r := &t.Results[i]
			r.Kind = g.kind
			r.Reply = senderPause.reply
			r.Class = senderPause.class
			g.add(t, r, b.now()).retryEarly = true
		}
		return true
	}
	return false
}

// displaceOthersLocked counts a failure in the outage of g against the replies of the other groups. One of their own
// waiters shows that the hop has changed its reply, while new mail may only have met a second fault.
func (b *Breaker) displaceOthersLocked(g *group, f *failure) {
	for _, other := range b.groups {
		if other == g {
			continue
		}
		if other.waiters[f.Key] != nil {
			other.displaced += outageMessages
		} else if f.tries == 1 {
			other.displaced++
		}
	}
}

// Refusal describes the failures that are blamed on the hop, or returns false if the breaker is closed. Since is the
// start of the oldest outage, and the reply is that of the oldest outage whose reply the hop still gives. b may be nil.
func (b *Breaker) Refusal() (current Refusal, open bool) {
	var start time.Time
	var leastOutdated int
	b.eachGroup(func(g *group) {
		a := g.assess(&b.deliveries, b.now())
		if !a.outage {
			return
		}
		// displaced counts the signs that the hop now gives another reply.
		outdated := g.displaced / outageMessages
		if !open || cmp.Or(cmp.Compare(outdated, leastOutdated), a.since.Compare(current.Since)) < 0 {
			current = g.Refusal
			current.Since = a.since
			leastOutdated = outdated
		}
		if !open || a.since.Before(start) {
			start = a.since
		}
		open = true
	})
	current.Since = start
	return current, open
}

// HasWaiter reports whether the recipient is retried as soon as the hop recovers. b may be nil.
func (b *Breaker) HasWaiter(k Key) (found bool) {
	b.eachGroup(func(g *group) { found = found || (g.waiters[k] != nil && (g.rejected || g.waiters[k].retryEarly)) })
	return found
}

// Standing is what the hop's other mail says about a recipient's failure.
type Standing uint8

const (
	// MailAtFault means that the same rejection would be final.
	MailAtFault Standing = iota
	// Undecided means that the hop may be failing for all mail.
	Undecided
	// OutageEnded means that it was, and that it accepts this node's mail again.
	OutageEnded
)

// StandingOf returns the standing of a deferred recipient. b may be nil.
func (b *Breaker) StandingOf(k Key) (s Standing) {
	b.eachGroup(func(g *group) {
		f := g.waiters[k]
		if f == nil {
			return
		}
		works := b.deliveries.deliveredSinceChecker(g.neededDomains())(f.domain, f.lastFailedAt)
		switch {
		case works && (f.retryEarly || f.confirmed):
			s = OutageEnded
		case !works && !g.assess(&b.deliveries, b.now()).isOverdue(f, b.now()):
			s = Undecided
		}
	})
	return s
}

// EndsSessionsOf reports whether the hop has deferred a recipient by ending its transaction, with the given kind of
// error. A new session then does not show a recovery. One lost connection may be chance, and timeouts limit their
// own frequency. b may be nil.
func (b *Breaker) EndsSessionsOf(k Key, kind event.ErrorKind) (found bool) {
	b.eachGroup(func(g *group) {
		if f := g.waiters[k]; f != nil && g.kind == kind && !f.delegated && (f.retryEarly || f.sender != "") {
			found = found || g.code != 0 || (f.tries > 1 && kind != event.ErrorTimeout)
		}
	})
	return found
}

// IsActive reports whether Poll must still be called. b may be nil.
func (b *Breaker) IsActive() (active bool) {
	b.eachGroup(func(*group) { active = true })
	return active
}

// eachGroup calls f for each group with the lock held. b may be nil.
func (b *Breaker) eachGroup(f func(*group)) {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, g := range b.groups {
		f(g)
	}
}
