package breaker

import (
	"cmp"
	"slices"
	"time"

	"quorumta/internal/timeutil"
	"quorumta/mail"
	"quorumta/policy/providers"
	"quorumta/queue/event"
	"quorumta/telemetry/mailflow"
)

// An outage of one domain, or one that few messages meet, is not sampled. Instead, the first mail that the hop accepts
// for the domain causes one retest. If that waiter is delivered, each of the others is retried once.

// minSilence is how long a hop must accept nothing after a single deferral for that to suggest an outage.
const minSilence = 10 * time.Second

// deferralStatus is what is known about a deferral, compared with other mail for its domain.
type deferralStatus uint8

const (
	// uncompared means that the hop has accepted nothing for the domain since.
	uncompared deferralStatus = iota
	// following means that it has, and that the waiter is retried if the retest succeeds.
	following
	// individual means that the deferral is about the mail itself, and refuted that a retest has shown that.
	individual
	refuted
)

// repairState is a waiter's part in the detection of a repair.
type repairState struct {
	status deferralStatus
	// observedAt is when this process learned of the deferral.
	observedAt time.Time
	// domainRefused is set if probes or the reply have blamed the whole domain, and silence if the hop has accepted
	// nothing for minSilence afterward.
	domainRefused, silence bool
	// retest is set from the decision to retry it until it fails again.
	retest bool
}

// domainUpdate is the news about one domain since the last Poll.
type domainUpdate struct {
	// acceptedAt is when the last successful transaction began. announced is set if another node has seen an outage end.
	acceptedAt time.Time
	announced  bool
	// credit is the number of waiters that may follow those that have left.
	credit int
}

// awaitsRepair reports whether the group's deferrals can be an outage that a retest must end.
func (s signature) awaitsRepair() bool {
	return !s.rejected && s.hint != hintSender && s.hint != hintLimit && s.hint != hintGreylisting
}

// updateDeferralStatus updates what is known about the waiter f after its failure r: whether the deferral concerns only
// this mail, or still has to be compared with other mail for its domain. It ends the waiter's retest.
func (g *group) updateDeferralStatus(f *failure, r *Result, now time.Time) {
	if f.observedAt.IsZero() {
		f.observedAt = now
	}
	f.domainRefused = f.domainRefused || r.domainRefused || mailflow.IsUnknownDomain(r.Reply)
	switch {
	case f.retest && f.status == following:
		f.status = refuted
	case r.domainAccepted || r.Class.Meaning == providers.MailboxFull || !g.awaitsRepair():
		f.status = max(f.status, individual)
	case f.status == uncompared:
		g.uncompared[f.domain] = true
	}
	f.retest = false
}

// recordAcceptance records that a transaction that began at the given time has delivered mail for a domain.
func (g *group) recordAcceptance(domain string, began time.Time, announced bool) {
	if !g.uncompared[domain] {
		return
	}
	update := g.repairs[domain]
	update.acceptedAt = timeutil.Later(update.acceptedAt, began)
	update.announced = update.announced || announced
	g.repairs[domain] = update
}

// RecordRepair records that another node has seen the end of a domain's outage. b may be nil.
func (b *Breaker) RecordRepair(domain string) {
	b.eachGroup(func(g *group) { g.recordAcceptance(domain, b.now(), true) })
}

// creditDomain lets n more waiters of a domain follow.
func (g *group) creditDomain(domain string, n int) {
	update := g.repairs[domain]
	update.credit += n
	g.repairs[domain] = update
}

// endSilence records that the hop has accepted mail at the time end, and none since start. It flags the waiters that
// have spent at least minSilence in that gap, which suggests that they met an outage.
func (g *group) endSilence(start, end time.Time) {
	if end.Sub(start) < minSilence || !g.awaitsRepair() {
		return
	}
	for _, f := range g.waiters {
		if f.status == uncompared && !f.observedAt.Before(start) && end.Sub(f.observedAt) >= minSilence {
			f.silence = true
		}
	}
}

// startRetest makes Poll retry f.
func (g *group) startRetest(f *failure) {
	f.retest = true
	g.retests = append(g.retests, f)
}

// planRetests schedules retries for the waiters of the domains in g.repairs, for which the hop has accepted mail since
// the last Poll, and clears that map. It returns the domains whose outage seems to have ended, unless another node has
// already announced that.
func (g *group) planRetests(now time.Time) (repaired []string) {
	// Without updates, continue only to prune g.uncompared once it has outgrown the waiters.
	if len(g.repairs) == 0 && len(g.uncompared) <= 2*len(g.waiters) {
		return nil
	}
	byDomain := map[string][]*failure{}
	for _, f := range g.waiters {
		if _, ok := g.repairs[f.domain]; ok {
			byDomain[f.domain] = append(byDomain[f.domain], f)
		}
	}
	for domain, waiters := range byDomain {
		update := g.repairs[domain]
		if update.credit > 0 {
			g.releaseFollowers(waiters, min(update.credit, maxRetries))
		} else if g.compareWaiters(waiters, update, now) && !update.announced {
			repaired = append(repaired, domain)
		}
	}
	clear(g.repairs)
	clear(g.uncompared)
	for _, f := range g.waiters {
		if f.status == uncompared {
			g.uncompared[f.domain] = true
		}
	}
	return repaired
}

// releaseFollowers schedules a retry for up to count of a domain's waiters, and marks the others to follow them. It
// skips those whose deferral is about the mail itself, and those that are being retested or that another node retries.
func (g *group) releaseFollowers(waiters []*failure, count int) {
	for _, f := range waiters {
		if f.status > following || f.retest || f.delegated {
			continue
		}
		f.status = following
		if count > 0 {
			count--
			g.startRetest(f)
		}
	}
}

// compareWaiters judges a domain's waiters after the hop has accepted mail for it. If they seem to have met an outage,
// it retests one of them and returns true.
func (g *group) compareWaiters(waiters []*failure, update domainUpdate, now time.Time) bool {
	retestFailed := false
	badAddresses := map[mail.Address]bool{}
	for _, f := range waiters {
		retestFailed = retestFailed || f.status == refuted
		if f.status >= individual && g.kind == event.ErrorRecipient {
			badAddresses[f.Address] = true
		}
	}
	var stranded []*failure
	for _, f := range waiters {
		if f.status != uncompared || !f.observedAt.Before(update.acceptedAt) {
			continue
		}
		f.status = individual
		if f.domainRefused || !badAddresses[f.Address] {
			stranded = append(stranded, f)
		}
	}
	if !update.announced && !g.suggestsOutage(stranded, retestFailed, now) {
		return false
	}
	for _, f := range stranded {
		f.status = following
	}
	own := slices.DeleteFunc(stranded, func(f *failure) bool { return f.delegated })
	if len(own) > 0 {
		// The first and the last are the most likely to be everyday deferrals from before or after the outage.
		slices.SortFunc(own, func(x, y *failure) int { return cmp.Or(x.At.Compare(y.At), cmp.Compare(x.ID, y.ID)) })
		g.startRetest(own[len(own)/2])
	}
	return true
}

// suggestsOutage reports whether the waiters for which a domain has accepted nothing are worth a retest. It takes more
// of them if an earlier retest has failed.
// A refused probe in the domain is enough, and so is a single deferral that is old or that silence has followed.
// Replies about a mailbox need more addresses than others, and a retest that may leave a copy needs a longer outage.
func (g *group) suggestsOutage(stranded []*failure, retestFailed bool, now time.Time) bool {
	var messages []mail.MessageID
	var recipients []mail.Address
	var age time.Duration
	silence := false
	for _, f := range stranded {
		if f.domainRefused {
			return true
		}
		messages = addDistinct(messages, f.ID)
		recipients = addDistinct(recipients, f.Address)
		age = max(age, now.Sub(f.At))
		silence = silence || f.silence
	}
	count := len(messages)
	if g.kind == event.ErrorRecipient {
		count = len(stranded)
	}
	switch {
	case g.hint.blamesMail() && len(recipients) < probedRecipients:
		return false
	case retestFailed:
		return count >= outageMessages
	case g.defersContent():
		return (len(messages) > 1 && age >= doubtInterval) || age >= maxInterval
	}
	return count > 1 || silence || age >= maxInterval
}

// pendingRetests returns the waiters whose retest has not been made due yet.
func (g *group) pendingRetests() []*failure {
	g.retests = slices.DeleteFunc(g.retests, func(f *failure) bool { return !f.retest || f.due || g.waiters[f.Key] != f })
	return g.retests
}
