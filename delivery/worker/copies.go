package worker

import (
	"context"
	"maps"
	"slices"

	"quorumta/delivery/activequeue"
	"quorumta/delivery/breaker"
	"quorumta/delivery/failover"
	"quorumta/delivery/outcome"
	"quorumta/delivery/site"
)

// Every final dot may leave a copy at the next hop, whatever the reply. This file limits the transmissions of one attempt,
// across addresses, upstreams and nodes (PROTOCOL 79).

// maxTransmissions is how often one attempt transmits the content for a recipient, like Postfix's smtp_mx_session_limit.
const maxTransmissions = 2

// countTransmissions counts a transaction for the recipients that it has transmitted in vain.
func (a *Attempt) countTransmissions(verdicts []outcome.Verdict) {
	if !slices.ContainsFunc(verdicts, func(v outcome.Verdict) bool { return v.Transmitted }) {
		return
	}
	counts := map[uint32]int{} // other jobs may share the old map
	maps.Copy(counts, a.round.Transmissions)
	for i := range verdicts {
		if v := &verdicts[i]; v.Transmitted {
			counts[v.Recipient]++
		}
	}
	a.round.Transmissions = counts
}

// mayTransmit reports whether the attempt may offer recipient n to a further host.
func (a *Attempt) mayTransmit(n uint32) bool { return a.round.Transmissions[n] < maxTransmissions }

// mayPassOn reports whether the attempt may offer the recipient of v to a further node. Once this node has transmitted
// the content, the reply must be about our address or account, or come from a mailbox that only this node uses.
func (a *Attempt) mayPassOn(v *outcome.Verdict) bool {
	byOthers := 0
	if a.session != nil {
		byOthers = a.session.Task.Transmissions[v.Recipient]
	}
	switch {
	case !a.mayTransmit(v.Recipient):
		return false
	case a.round.Transmissions[v.Recipient] == byOthers:
		return true
	}
	return a.site.IsLocalMailbox() || breaker.Classify(v.Kind, v.Class, v.Reply) == breaker.Access
}

// isSecondTry reports whether the attempt is the one try at a different host that follows an unanswered final dot.
func (a *Attempt) isSecondTry() bool { return a.round.DoubtedClaim != 0 }

// planSecondTry selects the recipients whose final dot the worker's last host has not answered, and the destination at
// which they get one try at a different host. The doubt is recorded first, so that in_doubt: hold prevents that try.
func (w *worker) planSecondTry(a *Attempt, j *activequeue.Job, verdicts []outcome.Verdict) (h handover) {
	for i := range verdicts {
		if v := &verdicts[i]; v.IsUnanswered() && a.mayTransmit(v.Recipient) {
			h.recipients = append(h.recipients, v.Recipient)
		}
	}
	if len(h.recipients) == 0 || a.session != nil {
		return handover{}
	}
	h.round = a.round
	h.round.DoubtedAt = w.history.Tries[len(w.history.Tries)-1].Address
	sites := []*site.Site{a.site}
	if j.Upstreams != nil {
		sites = append(sites, j.Upstreams.Sites...)
	}
	sites = slices.DeleteFunc(sites, func(s *site.Site) bool { return len(h.round.DoubtedAt.OtherHosts(s.Addresses())) == 0 })
	if i := w.FirstUsable(sites); i >= 0 {
		h.to = sites[i]
	}
	return h
}

// connectForSecondTry opens a session with a different host than the one that has left the doubt, and reports success.
// A failure says nothing about the destination, whose preferred host has not been tried.
func (w *worker) connectForSecondTry(ctx context.Context, a *Attempt) bool {
	w.disconnect()
	others := a.round.DoubtedAt.OtherHosts(a.site.Addresses())
	if w.openSession(ctx, a, failover.Step{Action: failover.OtherAddress, Addresses: others}) != nil {
		return false
	}
	w.history.Tries = append(w.history.Tries, failover.Try{Address: a.round.DoubtedAt, InDoubt: true})
	a.singleUse = true
	a.EarliestRetry = a.Message.Recipients[a.recipients[0]].Due
	return true
}
