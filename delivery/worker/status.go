package worker

import (
	"quorumta/delivery/activequeue"
	"quorumta/delivery/outcome"
	"quorumta/delivery/site"
	"quorumta/policy/providers"
	"quorumta/queue/event"
)

// updateSiteStatus reports the verdicts of an attempt to its destination, which shows them to operators.
func (w *worker) updateSiteStatus(a *Attempt, j *activequeue.Job, verdicts []outcome.Verdict) {
	delivered := false
	for i := range verdicts {
		switch v := &verdicts[i]; v.Outcome {
		case outcome.Delivered:
			delivered = true
		case outcome.Deferred, outcome.InDoubt, outcome.Failed:
			w.destQueue.Site.RecordFailure(a.Message, v.Recipient, site.Undelivered{
				Failure: site.Failure{Kind: v.Kind, Host: a.Host, Reply: v.Reply}, Permanent: v.Outcome == outcome.Failed, PassedOn: j.Upstreams != nil,
				Mailbox: v.Class.Scope == providers.ScopeRecipient || v.Kind == event.ErrorQuota, Greylisted: v.Class.Meaning == "greylisted",
				First: a.session == nil && a.Message.Recipients[v.Recipient].LastFailed.IsZero(), Summary: a.quoteReply(v),
			})
		}
	}
	if delivered {
		w.destQueue.Site.RecordDelivery()
	}
}

// attributeToNode attributes the verdicts for a message that could not be prepared to this node, so that they neither
// name the host nor affect it.
func (w *worker) attributeToNode(a *Attempt, verdicts []outcome.Verdict) {
	a.Host = ""
	a.IP = ""
	a.TLS = ""
	a.KeyExchange = ""
	for i := range verdicts {
		v := &verdicts[i]
		v.Kind = event.ErrorInternal
		v.Class = providers.Class{}
		v.RetrySoon = false
	}
	w.sent = false
}
