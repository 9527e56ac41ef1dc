package failover

import (
	"slices"

	"quorumta/policy/providers"
)

const (
	// maxTransactions is the number of addresses to which one attempt offers a message that keeps being
	// deferred, and maxFailedSessions the number of sessions that may fail to be set up. RFC 5321, section 5.1,
	// recommends at least two addresses.
	maxTransactions   = 5
	maxFailedSessions = 8
	// trustedSessions is the number of sessions in which a rejection is final. Postfix opens no more than these
	// (smtp_mx_session_limit), so a misconfigured backup host further down never bounces its mail.
	trustedSessions = 2
)

// Action is what an attempt does next.
type Action uint8

const (
	// Finish ends an attempt in which no recipient was deferred or rejected.
	Finish Action = iota
	// Reconnect starts the attempt again on a new connection, with an empty history.
	Reconnect
	// ShedConnection closes a connection that exceeds the host's limit, and leaves the message to the others.
	ShedConnection
	// LowerTLS connects to the same address again at Step.Level.
	LowerTLS
	// OtherAddress offers the deferred recipients to one of Step.Addresses.
	OtherAddress
	// OtherUpstream ends the attempt and passes the undelivered recipients on, if an upstream is available.
	OtherUpstream
	// Defer ends an attempt after which at least one recipient waits for a retry.
	Defer
	// Bounce ends an attempt in which all undelivered recipients have failed permanently.
	Bounce
)

// Finality says which rejections of the last transaction are permanent. The others count as deferrals.
type Finality uint8

// The values of Finality.
const (
	AllFinal Finality = iota
	BadMailboxesFinal
	NoneFinal
)

// Covers reports whether a rejection of the given class is permanent.
func (f Finality) Covers(c providers.Class) bool {
	return f == AllFinal || (f == BadMailboxesFinal && c.RejectsRecipient())
}

// Step is the result of Next.
type Step struct {
	Action Action
	// Level is set for LowerTLS.
	Level TLSLevel
	// Addresses is set for OtherAddress. Those that are also in LastResort are tried after the others.
	Addresses, LastResort []Address
	Final                 Finality
	// RetrySoon is set if deferred recipients are retried ahead of their schedule, because TLS may recover.
	RetrySoon bool
}

// Next returns the step that follows the last try of h. A history without tries must be Halted.
func Next(h *History) Step {
	if !h.Halted {
		if step, ok := h.retrySameHost(&h.Tries[len(h.Tries)-1]); ok {
			return step
		}
	}
	final, deferred, rejected, elsewhere := h.result()
	step := Step{Final: final}
	if deferred {
		step.RetrySoon = h.awaitsTLS()
		step.Addresses = h.remaining()
	}
	switch {
	case len(step.Addresses) > 0:
		step.Action = OtherAddress
		step.LastResort = h.redundant(step.Addresses)
	case h.HasUpstreams && (deferred || elsewhere):
		step.Action = OtherUpstream
	case deferred:
		step.Action = Defer
	case rejected:
		step.Action = Bounce
	}
	return step
}

// retrySameHost returns the step, if any, that gives the host of the last try another chance.
func (h *History) retrySameHost(t *Try) (Step, bool) {
	allDeferred := t.Recipients > 0 && t.Deferred == t.Recipients
	action := t.Class.Action
	switch {
	case t.Fault == TLSRefused:
		return Step{Action: LowerTLS, Level: Plaintext}, t.Level < Plaintext && t.WeakestLevel == Plaintext
	case t.Fault == HandshakeFailed:
		waited := h.Age >= h.PlaintextAfter || h.Urgent || t.BrokenTLS
		return Step{Action: LowerTLS, Level: t.Level + 1}, t.Level < t.WeakestLevel && (t.Level+1 < Plaintext || waited)
	case t.Reused && t.Fault == Dropped && !t.DotSent, allDeferred && t.DeliveredBefore && action == providers.NewConnection:
		return Step{Action: Reconnect}, true // the host has closed an idle session or reached its message limit
	}
	return Step{Action: ShedConnection}, allDeferred && t.OpenConnections > 1 && (action == providers.FewerConnections || action == providers.FewerOrNextHost)
}

// result returns the attempt's result if it ended now: whether any recipient is deferred, whether any is
// permanently rejected, and whether another route might accept a rejected one.
func (h *History) result() (final Finality, deferred, rejected, elsewhere bool) {
	i := h.lastTransaction()
	if i < 0 {
		// Without a session, mail bounces only if every address is unfit.
		if len(h.Tries) == 0 || h.count(func(t *Try) bool { return !t.FailsRequireTLS }) > 0 || len(h.untried()) > 0 {
			return NoneFinal, true, false, false
		}
		return AllFinal, false, true, true
	}
	t := &h.Tries[i]
	final = h.finality(i)
	permanent := t.Rejected
	switch final {
	case BadMailboxesFinal:
		permanent = t.BadMailboxes
	case NoneFinal:
		permanent = 0
	}
	return final, t.Deferred > 0 || permanent < t.Rejected, permanent > 0, t.Rejected > t.BadMailboxes
}

// finality returns which rejections of the transaction h.Tries[i] are permanent. A host may reject mail only
// because we downgraded the session, and it need not say so.
func (h *History) finality(i int) Finality {
	before := History{Tries: h.Tries[:i]}
	sessions := before.count(func(t *Try) bool { return t.isTransaction() || t.Fault == TLSClosed })
	switch level := h.Tries[i].Level; {
	case level == Plaintext || sessions >= trustedSessions || h.Skipped() > 0 || before.count(func(t *Try) bool { return t.InDoubt }) > 0:
		return NoneFinal
	case level == Legacy:
		return BadMailboxesFinal
	}
	return AllFinal
}

// awaitsTLS reports whether a failure of opportunistic TLS may be the reason that mail is deferred.
func (h *History) awaitsTLS() bool {
	return h.count(func(t *Try) bool {
		unusable := t.Fault == TLSClosed || (t.Fault == HandshakeFailed && t.Level == Legacy)
		return (unusable && t.WeakestLevel == Plaintext) || (t.Level > Best && t.Rejected > 0)
	}) > 0
}

// untried returns the addresses that the attempt has not used.
func (h *History) untried() []Address {
	return slices.DeleteFunc(slices.Clone(h.Addresses), func(a Address) bool {
		return h.count(func(t *Try) bool { return t.Address == a }) > 0
	})
}

// remaining returns the addresses to which the attempt may still offer the message (RFC 5321, section 5.1).
func (h *History) remaining() []Address {
	if h.Halted || h.count(func(t *Try) bool { return t.InDoubt || t.MatchesPattern || t.Fault == Local }) > 0 ||
		h.count((*Try).isTransaction) >= maxTransactions ||
		h.count(func(t *Try) bool { return !t.isTransaction() && !t.SameTurn }) >= maxFailedSessions {
		return nil
	}
	rest := h.untried()
	for i := range h.Tries {
		class, siteWide := h.Tries[i].siteWideClass()
		if !siteWide {
			continue
		}
		if class.Scope == providers.ScopeSender || class.Scope == providers.ScopeRecipient || class.Meaning == providers.Quota {
			return nil
		}
		// The other hosts would reply the same, except that the other family sees another address of ours.
		return slices.DeleteFunc(rest, func(a Address) bool {
			return h.count(func(t *Try) bool {
				_, siteWide := t.siteWideClass()
				return (siteWide || t.isTransaction()) && t.Address.sameFamily(a)
			}) > 0
		})
	}
	return rest
}

// redundant returns the addresses of rest that should be tried last, because their host has already deferred the
// message over the same IP family. That applies if the host's other family is still untried, or after trustedSessions
// transactions.
func (h *History) redundant(rest []Address) (last []Address) {
	manyTransactions := h.count((*Try).isTransaction) >= trustedSessions
	for _, a := range rest {
		alreadyTried := h.count(func(t *Try) bool { return t.isTransaction() && t.Address.sameHost(a) && t.Address.sameFamily(a) }) > 0
		if alreadyTried && (manyTransactions || slices.ContainsFunc(rest, func(b Address) bool { return b.sameHost(a) && !b.sameFamily(a) })) {
			last = append(last, a)
		}
	}
	return last
}
