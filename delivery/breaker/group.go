package breaker

import (
	"maps"
	"slices"
	"strings"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
)

const (
	// maxWaiters limits the recipients that a group retries early. Others follow their retry schedule.
	maxWaiters = 50_000
	// maxEvidence limits the failures from which a group's scope is judged.
	maxEvidence = 512
	// maxEvidenceWait is how long a rejection waits for evidence. senderEvidenceWait applies instead if the reply blames a sender
	// that the hop is not known to have accepted.
	maxEvidenceWait    = 15 * time.Minute
	senderEvidenceWait = 15 * time.Second
	// Without probes, it takes this many recipients and senders to overrule a hint that blames the mail.
	streakRecipients = 10
	streakSenders    = 3
	// probedRecipients is the number of recipients from which even ordinary deferrals are investigated.
	probedRecipients = 3
	// outageMessages is the number of failed messages that show an outage if nothing else does.
	outageMessages = 5
	// A failure remains evidence for evidenceTTL after a bounce, and for passedOnTTL if it has other upstreams.
	evidenceTTL = 2 * time.Hour
	passedOnTTL = 15 * time.Minute
	// mistakeTTL is how long Poll repeats mistaken bounces, because their suppressions are written with a delay.
	mistakeTTL = 2 * time.Minute
)

// signature is what the failures of a group have in common.
type signature struct {
	kind     event.ErrorKind
	hint     hint
	rejected bool
	code     int
	enhanced string
}

// Bounce identifies the suppression that a failure may have caused.
type Bounce struct {
	Application mail.Application
	Address     mail.Address
	// At is the time of the first failure.
	At time.Time
}

// failure is a recipient that the hop has not accepted.
type failure struct {
	Key
	Bounce
	repairState
	sender, domain string
	// lastFailedAt is when the latest of its tries failed, and chosenAt when Poll last chose it for another.
	lastFailedAt, chosenAt time.Time
	tries                  int
	// rank is the sort key of sortForRetry.
	rank [3]int64
	// due is set from the time that Poll makes it due until it fails again.
	due bool
	// confirmed is set if probes or an earlier leader have found that other mail fails too.
	confirmed bool
	// retryEarly is set if it has met a suspected outage, and is therefore retried ahead of its schedule.
	retryEarly bool
	// isolated is set if it is a deferral for which probes have found that comparable mail is accepted.
	isolated bool
	// inherited is set if it first failed under an earlier leader, which may have seen comparable mail being delivered.
	inherited bool
	// triedEverywhereAt is when the other nodes last failed to deliver it too.
	triedEverywhereAt time.Time
	// delegated is set if another node decides when it is retried, and helped if another node has made its last attempt.
	delegated, helped bool
	// bounced is set if it has failed permanently although no comparable mail was delivered, and retracted if that was
	// a mistake.
	bounced, retracted bool
	// expires is the time until which it is evidence even if it has stopped waiting.
	expires time.Time
}

// group holds the failures with one signature. The Breaker's mutex guards it.
type group struct {
	signature
	// Refusal has the latest reply. Its time restarts whenever a waiter is delivered.
	Refusal
	waiters map[Key]*failure
	// evidence lists the failures since which no comparable mail has been delivered, and domains holds the last failure
	// of each recipient domain.
	evidence       []*failure
	domains        map[string]time.Time
	limitedSenders map[string]*senderLimit
	// probedAt is when probes last blamed the hop. probing, unless nil, is closed when the running probes end.
	probedAt time.Time
	probing  chan struct{}
	// otherSenderRefusedAt is when a probe with another sender last failed to decide anything.
	otherSenderRefusedAt time.Time
	// mistakenBounces lists the bounces that turned out to be the start of an outage, as found at mistakesFoundAt.
	mistakenBounces []Bounce
	mistakesFoundAt time.Time

	// sampling is set while some waiters are early, and hasUpstreams if retries reach other hops too.
	sampling, hasUpstreams bool
	// transmitted is set if the latest reply was to the final dot, so that each retry may leave a copy at the hop.
	transmitted bool
	// suspectedAt is when sampling was last set, and clearedAt when it was last cleared without a delivery.
	suspectedAt, clearedAt time.Time
	// lastFailure and lastSample are the times of the latest failure and early retry.
	lastFailure, lastSample time.Time
	// nextSample, unless zero, is the time of the next sample, which ScheduleSample has set.
	nextSample time.Time
	// releasedAt is when an early waiter was last delivered, and requestedSamples counts the samples that other mail
	// has caused.
	releasedAt       time.Time
	requestedSamples int
	// rerouted is set if the next Poll retries all waiters.
	rerouted bool
	// retryCredit is the number of waiters that the next Poll retries, and watched lists the latest ones it has retried.
	retryCredit int
	watched     []*failure

	// uncompared holds the domains that may have such waiters, repairs the news about domains, and retests the waiters
	// that must therefore be retried.
	uncompared map[string]bool
	repairs    map[string]domainUpdate
	retests    []*failure
	// displaced counts the signs, since the group's last failure, that the hop now gives another reply.
	displaced int
}

// newGroup returns an empty group.
func newGroup(s signature, now time.Time) *group {
	return &group{
		signature: s, Since: now, Kind: s.kind, lastSample: now,
		waiters: map[Key]*failure{}, domains: map[string]time.Time{}, limitedSenders: map[string]*senderLimit{},
		uncompared: map[string]bool{}, repairs: map[string]domainUpdate{},
	}
}

// add records a failure of the recipient of r, and returns its entry. The recipient becomes one of the group's waiters
// and, unless it has the null sender or is known to fail alone, evidence of an outage.
func (g *group) add(t *Transaction, r *Result, now time.Time) *failure {
	f := g.waiters[r.Key]
	if f == nil {
		f = &failure{
			Key:    Key{mail.MessageID(strings.Clone(string(r.ID))), r.N},
			Bounce: Bounce{t.Application, cloneAddress(r.QueuedEnvelope.To), now},
			sender: senderOf(r.QueuedEnvelope.From), domain: strings.Clone(domainOf(r.QueuedEnvelope.To)),
		}
	}
	// The recipient has failed in this way before, under an earlier leader or on another node.
	if (f.tries == 0 || f.delegated) && r.isRepeated() && r.FirstFailed.Before(now) {
		f.At = r.FirstFailed
		f.confirmed = f.confirmed || IsAnnotated(r.PreviousReply)
		f.inherited = !t.Helped && (!t.Delegated || f.tries == 0 || f.inherited)
	}
	if len(g.waiters) == 0 {
		g.lastSample = now
	}
	if len(g.waiters) < maxWaiters {
		g.waiters[f.Key] = f
	}
	g.updateDeferralStatus(f, r, now)
	f.lastFailedAt = now
	f.tries++
	f.due = false
	f.delegated = t.Delegated
	f.helped = t.Helped
	g.transmitted = r.Transmitted
	if t.HasUpstreams {
		f.expires = now.Add(passedOnTTL)
	}
	g.hasUpstreams = t.HasUpstreams
	g.lastFailure = now
	g.Host = t.Host
	if f.sender == "" || f.isolated {
		return f
	}
	g.Reply = r.Reply
	g.displaced = 0
	g.addDomain(f.domain, now)
	if len(g.evidence) == maxEvidence {
		g.evidence = slices.Delete(g.evidence, maxEvidence/2, maxEvidence/2+1) // the oldest show when the outage began
	}
	if !slices.Contains(g.evidence, f) {
		g.evidence = append(g.evidence, f)
	}
	return f
}

// addDomain records that mail for a domain has failed.
func (g *group) addDomain(domain string, now time.Time) {
	if _, known := g.domains[domain]; known || len(g.domains) < maxDomains {
		g.domains[domain] = now
	}
}

// remove forgets a failure.
func (g *group) remove(f *failure) {
	delete(g.waiters, f.Key)
	f.expires = time.Time{}
}

// dismiss forgets a failure that evidence has blamed on the mail. The other waiters may then have such evidence too.
func (g *group) dismiss(f *failure) {
	g.remove(f)
	if f.tries > 1 && g.kind != event.ErrorContent {
		g.retryCredit += releaseFactor
	}
	if g.hint != hintAccess { // each domain that the hop does not relay to makes an outage more likely
		delete(g.domains, f.domain)
	}
	g.evidence = slices.DeleteFunc(g.evidence, func(x *failure) bool { return x == f || x.bounced })
}

// bounce records that a recipient fails permanently although no later delivery has shown that the hop works. The
// failure remains evidence for evidenceTTL.
func (g *group) bounce(f *failure, now time.Time) {
	delete(g.waiters, f.Key)
	f.bounced = true
	f.expires = now.Add(evidenceTTL)
}

// retractBounces adds the bounces in the group's evidence to mistakenBounces, each once, because the hop has turned out
// to be at fault. Poll then asks for their suppressions to be removed.
func (g *group) retractBounces(now time.Time) {
	for _, f := range g.evidence {
		if f.bounced && !f.retracted && len(g.mistakenBounces) < maxEvidence {
			f.retracted = true
			g.mistakenBounces = append(g.mistakenBounces, f.Bounce)
			g.mistakesFoundAt = now
		}
	}
}

// neededDomains returns how many other outside domains must work to put the blame on the mail: more than are failing.
// One is never enough, because it may be a domain of the hop itself.
func (g *group) neededDomains() int { return min(max(len(g.domains), 1)+1, otherDomainProbes) }

// assessment is what the failures in the evidence say about the scope of a group.
type assessment struct {
	// shared is set if the failure is probably not about one message, and outage if it is blamed on the hop.
	shared, outage bool
	// single is set if at most one message has failed.
	single bool
	// widespread is like outage, but also set if all failures are those of other leaders' mail.
	widespread bool
	// suspected is set if the waiters that no later delivery has blamed are worth retrying early.
	suspected bool
	// since is when the oldest of the failures began, not counting bounces.
	since time.Time
	// maxWait is how long a rejected recipient waits for evidence, or 0 if it waits until it expires.
	maxWait time.Duration
}

// tally summarizes the evidence of a group. Its lists stop growing at the highest threshold.
type tally struct {
	// newMessages and newRecipients omit the inherited failures.
	messages, newMessages     []mail.MessageID
	recipients, newRecipients []mail.Address
	senders                   []string
	// own is set if this node leads a waiter, and recent if a failure is not both inherited and old.
	confirmed, own, recent bool
	since                  time.Time
}

// countEvidence discards the evidence that is obsolete, and summarizes the rest. A failure is obsolete once it has
// expired, is known to be isolated, or has been followed by a comparable delivery.
func (g *group) countEvidence(c *recentDeliveries, now time.Time) (t tally) {
	maps.DeleteFunc(g.domains, func(domain string, at time.Time) bool {
		return now.Sub(at) > evidenceTTL || c.deliveredTo(domain).After(at)
	})
	deliveredSince := c.deliveredSinceChecker(g.neededDomains())
	g.evidence = slices.DeleteFunc(g.evidence, func(f *failure) bool {
		return (g.waiters[f.Key] != f && !now.Before(f.expires)) || f.isolated || deliveredSince(f.domain, f.At)
	})
	for _, f := range g.evidence {
		t.messages = addDistinct(t.messages, f.ID)
		t.recipients = addDistinct(t.recipients, f.Address)
		t.senders = addDistinct(t.senders, f.sender)
		if !f.inherited {
			t.newMessages = addDistinct(t.newMessages, f.ID)
			t.newRecipients = addDistinct(t.newRecipients, f.Address)
		}
		t.confirmed = t.confirmed || f.confirmed
		t.own = t.own || (!f.bounced && !f.delegated)
		t.recent = t.recent || !f.inherited || now.Sub(f.At) < maxEvidenceWait
		if !f.bounced && (t.since.IsZero() || f.At.Before(t.since)) {
			t.since = f.At
		}
	}
	return t
}

// assess discards obsolete evidence, and judges from the rest whether the group's failures are about individual
// messages or about the hop, and how long a rejected recipient should wait for more evidence.
func (g *group) assess(c *recentDeliveries, now time.Time) assessment {
	t := g.countEvidence(c, now)
	a := assessment{since: t.since, single: len(t.messages) <= 1}
	manyMessages := len(t.messages) >= outageMessages
	// Relayed mail for a single domain does not clear the hop, but it is enough to limit the wait of a few messages.
	otherMailRelayed := !manyMessages && !a.since.IsZero() && c.deliveredSinceChecker(1)("", a.since)
	severalMessages := len(t.messages) > 1 && !otherMailRelayed && (manyMessages || !g.judgesContent())
	// A single sender that the hop has never accepted is more likely to be at fault than the hop.
	newSender := len(t.senders) == 1 && !c.knowsSender(t.senders[0])
	switch {
	case g.hint.blamesMail() && g.rejected:
		a.shared = (t.confirmed && severalMessages) || (len(t.recipients) >= streakRecipients && len(t.senders) >= streakSenders)
		a.widespread = t.confirmed && manyMessages
	case g.hint.blamesMail():
		a.shared = t.confirmed || len(t.newRecipients) >= streakRecipients
		a.widespread = a.shared && g.hint != hintGreylisting
	default:
		hopConfirmed := t.confirmed || (g.hint == hintAccess && !otherMailRelayed && len(t.messages) > 0)
		// A reply to RCPT may be about the address, however many messages are sent to it.
		oneAddress := g.kind == event.ErrorRecipient && len(t.recipients) == 1
		a.shared = hopConfirmed || (g.hint == hintAccess && !otherMailRelayed) || (severalMessages && !oneAddress)
		// Unlike deferrals, inherited rejections were not followed by a comparable delivery, or they would have
		// bounced.
		enoughMessages := len(t.newMessages) >= outageMessages || (manyMessages && g.rejected && len(t.senders) > 1)
		probed := !g.probedAt.IsZero()
		a.widespread = hopConfirmed || (enoughMessages && !(newSender && len(c.senders) > 0) && (probed || !oneAddress))
	}
	a.outage = a.widespread && t.own // a helper does not see what the hop accepts from the leader
	blamesSender := g.hint == hintSender && newSender
	switch {
	case g.defersContent(): // a burst of similar messages looks like an outage at first
		a.suspected = a.shared && t.recent && !blamesSender && now.Sub(a.since) >= doubtInterval
	case g.hint == hintLimit || a.widespread || t.confirmed:
		a.suspected = true
	case g.rejected:
		a.suspected = a.shared
	case !a.since.IsZero() && !otherMailRelayed:
		lasting := a.shared && t.recent && !blamesSender && now.Sub(a.since) >= doubtInterval
		endsSessions := !inTransaction(g.kind) && !c.lastDeliveredAt.After(a.since)
		a.suspected = lasting || endsSessions || !g.probedAt.Before(a.since)
	}
	switch {
	case blamesSender && !a.shared && (len(t.messages) == 1 || !g.judgesContent()):
		a.maxWait = senderEvidenceWait
	case !a.shared || (g.hint.blamesMail() && !t.confirmed):
		a.maxWait = maxEvidenceWait
	}
	return a
}

// judgesContent reports whether the reply may be a verdict on a message's content. Each repetition costs a
// transmission, which a gateway may quarantine or report.
func (s signature) judgesContent() bool {
	return s.rejected && s.kind == event.ErrorContent && s.hint != hintAccess && s.hint != hintAccount
}

// costsCopy reports whether the reply is to the final dot, and is not a limit or greylisting.
func (g *group) costsCopy() bool {
	return g.transmitted && g.hint != hintLimit && g.hint != hintGreylisting
}

// defersContent reports whether the hop may have delivered the mail that it defers, as it does when its scanner times out.
func (g *group) defersContent() bool { return g.costsCopy() && !g.rejected && g.hint != hintAccess }

// mustWait reports whether a rejected recipient stays queued, given that no later delivery has blamed it. One that is
// new to the record has not run out of time, because a new leader may not have adopted the other failures yet.
func (g *group) mustWait(f *failure, a assessment, now time.Time) bool {
	onlyBounces := len(g.evidence) == 0 && f.sender == ""
	if (g.hint.blamesMail() || onlyBounces) && !a.shared && !f.confirmed {
		return false
	}
	return f.tries == 1 || !a.isOverdue(f, now)
}

// isOverdue reports whether a rejected recipient has waited long enough for evidence.
func (a assessment) isOverdue(f *failure, now time.Time) bool {
	return a.maxWait > 0 && now.Sub(f.At) >= a.maxWait
}

// addDistinct appends x to list, unless it is there already or the list has reached the highest threshold.
func addDistinct[T comparable](list []T, x T) []T {
	if len(list) >= streakRecipients || slices.Contains(list, x) {
		return list
	}
	return append(list, x)
}
