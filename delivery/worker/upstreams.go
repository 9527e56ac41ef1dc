package worker

import (
	"slices"
	"time"

	"quorumta/delivery/activequeue"
	"quorumta/delivery/outcome"
	"quorumta/delivery/retry"
	"quorumta/delivery/site"
)

// FirstUsable returns the index of the first destination that is neither suspended nor down, or -1. A
// rate-limited destination counts as usable, because the window diverts jobs that wait there.
func (p *Pool) FirstUsable(sites []*site.Site) int {
	return slices.IndexFunc(sites, func(s *site.Site) bool {
		return s.Readiness() != site.Down && !p.o.Suspensions.IsSuspended(s)
	})
}

// rerouteTime returns when a job that was not tried should be routed again: now if its destination is
// suspended and it has other upstreams or source addresses, and otherwise the zero time.
func (p *Pool) rerouteTime(j *activequeue.Job) time.Time {
	if (j.Upstreams != nil && p.o.Suspensions.IsSuspended(j.Queue.Site)) || j.Queue.Site.NeedsFallback() {
		return p.o.Now()
	}
	return time.Time{}
}

// handover describes recipients of a job that move to another upstream. If to is nil they were deferred
// instead, and suspended lists the upstreams that may take them later.
type handover struct {
	recipients []uint32
	upstreams  *activequeue.Upstreams
	to         *site.Site
	suspended  []*site.Site
	round      activequeue.Round
}

// planHandover selects the recipients that another upstream may accept and changes their verdicts to Returned.
// Delivered and in-doubt recipients never move. If no upstream is left the verdicts stand, except that
// failures become deferrals when another upstream may accept the mail later.
func (p *Pool) planHandover(a *Attempt, j *activequeue.Job, verdicts []outcome.Verdict) (h handover) {
	if j.Upstreams == nil {
		return h
	}
	others := slices.DeleteFunc(slices.Clone(j.Upstreams.Sites), func(s *site.Site) bool { return s.Key() == j.Queue.Site.Key() })
	var undelivered []*outcome.Verdict
	refused := false
	anyPermanent := false
	for i := range verdicts {
		switch v := &verdicts[i]; {
		case v.Outcome != outcome.Deferred && (v.Outcome != outcome.Failed || v.Class.RejectsRecipient()):
		case len(others) > 0 && !a.mayTransmit(v.Recipient):
			// The next attempt starts at the others. A rejection is final once each upstream has had its turn.
			r := &a.Message.Recipients[v.Recipient]
			if j.Upstreams.MayAcceptLater || !r.Reply.Permanent() || maxTransmissions*int(r.Tries) < len(others) {
				v.Outcome = outcome.Deferred
				v.RetryElsewhere = true
			}
		default:
			undelivered = append(undelivered, v)
			anyPermanent = anyPermanent || v.Outcome == outcome.Failed
			refused = refused || v.Outcome == outcome.Failed || retry.ClassOf(v.Kind) != retry.Host
		}
	}
	if len(undelivered) == 0 {
		return h
	}
	upstreams := *j.Upstreams
	upstreams.Rejected = upstreams.Rejected || anyPermanent
	next := p.FirstUsable(others)
	if anyPermanent && next < 0 {
		// Waiting for an upstream that is down is better than bouncing. A suspended upstream
		// cannot hold the job: it would be routed again and offered to this one at once.
		next = slices.IndexFunc(others, func(s *site.Site) bool { return !p.o.Suspensions.IsSuspended(s) })
		upstreams.MayAcceptLater = upstreams.MayAcceptLater || (next < 0 && len(others) > 0)
	}
	if next < 0 || (!refused && upstreams.MovesLeft == 0) {
		for _, v := range undelivered {
			if upstreams.MayAcceptLater {
				v.Outcome = outcome.Deferred
			}
			h.recipients = append(h.recipients, v.Recipient)
		}
		h.suspended = slices.DeleteFunc(others, func(s *site.Site) bool { return !p.o.Suspensions.IsSuspended(s) })
		return h
	}
	if refused {
		upstreams.Sites = others
	} else {
		upstreams.MovesLeft--
	}
	p.o.Log.InfoContext(p.o.RecordCtx, "trying the next upstream", "id", a.Message.Accepted.ID, "transport", a.Transport,
		"host", a.Host, "reply", undelivered[0].Reply.String(), "next", others[next].Key())
	for _, v := range undelivered {
		upstreams.MayAcceptLater = upstreams.MayAcceptLater || (refused && v.Outcome == outcome.Deferred)
		h.recipients = append(h.recipients, v.Recipient)
		v.Outcome = outcome.Returned
		v.Reply.Text = "trying the next upstream after " + a.Host + ": " + v.Reply.String()
	}
	h.upstreams = &upstreams
	h.to = others[next]
	h.round = a.round
	return h
}

// handOver passes recipients to the next upstream or host. Their verdicts must already be committed.
func (p *Pool) handOver(j *activequeue.Job, h handover) {
	for _, s := range h.suspended {
		p.waiters.add(s, j.ID, h.recipients)
		p.RetryResumed() // the suspension may have ended in the meantime
	}
	if h.to == nil {
		return
	}
	next := *j
	next.Round = h.round
	if dq := p.o.ActiveQueue.FailOver(&next, h.recipients, h.upstreams, h.to); dq != nil {
		p.Start(dq)
	}
}
