package worker

import (
	"slices"
	"strings"
	"time"

	"quorumta/delivery/outcome"
	"quorumta/delivery/retry"
	"quorumta/delivery/site"
	"quorumta/delivery/window"
	"quorumta/queue/event"
)

// FirstUsable is the place of the first site that is not suspended and not down; -1 if there is
// none. One that has had its share counts: the window diverts what waits there.
func (p *Pool) FirstUsable(sites []*site.Site) int {
	return slices.IndexFunc(sites, func(s *site.Site) bool {
		return s.Readiness() != site.Down && !p.o.Suspensions.Waits(s)
	})
}

// whenElsewhere is when a job that is not tried is to be routed again: at once if its site is
// suspended and it has other ways out; else the zero time.
func (p *Pool) whenElsewhere(j *window.Job) time.Time {
	if j.WaysOut != nil && p.o.Suspensions.Waits(j.Lane.Site) {
		return p.o.Now()
	}
	return time.Time{}
}

// handover is recipients of a job who go on by another way out. If to is nil they were deferred
// instead, and suspended lists the upstreams that may take them later.
type handover struct {
	recipients []uint32
	ways       *window.WaysOut
	to         *site.Site
	suspended  []*site.Site
}

// planHandover finds the recipients whom another way out may take, and changes their verdicts to
// Returned. Whoever was delivered or is in doubt never goes on. Where no way is left the verdicts
// stand, but nobody fails whom another way may take later.
func (p *Pool) planHandover(a *Attempt, j *window.Job, verdicts []outcome.Verdict) (h handover) {
	if j.WaysOut == nil {
		return h
	}
	var open []*outcome.Verdict
	refused, final := false, false
	for i := range verdicts {
		if v := &verdicts[i]; v.What == outcome.Deferred || v.What == outcome.Failed && !aboutRecipient(v) {
			open = append(open, v)
			final = final || v.What == outcome.Failed
			refused = refused || v.What == outcome.Failed || retry.ClassOf(v.Kind) != retry.Host
		}
	}
	if len(open) == 0 {
		return h
	}
	ways := *j.WaysOut
	others := slices.DeleteFunc(slices.Clone(ways.Sites), func(s *site.Site) bool { return s.Key() == j.Lane.Site.Key() })
	next := p.FirstUsable(others)
	if final && next < 0 {
		// Waiting for an upstream that is down is better than bouncing. A suspended upstream
		// cannot hold the job: it would be routed again and offered to this one at once.
		next = slices.IndexFunc(others, func(s *site.Site) bool { return !p.o.Suspensions.Waits(s) })
		ways.MayTakeLater = ways.MayTakeLater || next < 0 && len(others) > 0
	}
	if next < 0 || !refused && ways.Moves == 0 {
		for _, v := range open {
			if ways.MayTakeLater {
				v.What = outcome.Deferred
			}
			h.recipients = append(h.recipients, v.Recipient)
		}
		h.suspended = slices.DeleteFunc(others, func(s *site.Site) bool { return !p.o.Suspensions.Waits(s) })
		return h
	}
	if refused {
		ways.Sites = others
	} else {
		ways.Moves--
	}
	p.o.Log.InfoContext(p.o.Records, "trying the next upstream", "id", a.Message.Accepted.ID, "transport", a.Transport,
		"host", a.Host, "reply", open[0].Reply.String(), "next", others[next].Key())
	for _, v := range open {
		ways.MayTakeLater = ways.MayTakeLater || refused && v.What == outcome.Deferred
		h.recipients = append(h.recipients, v.Recipient)
		v.What = outcome.Returned
		v.Reply.Text = "trying the next upstream after " + a.Host + ": " + v.Reply.String()
	}
	h.ways, h.to = &ways, others[next]
	return h
}

// aboutRecipient reports whether a refusal for good is about the address or its mailbox (RFC 3463,
// sections 3.2 and 3.3), so that another provider would say the same. X.1.7 and X.1.8 are about
// the sender.
func aboutRecipient(v *outcome.Verdict) bool {
	code := v.Reply.Enhanced
	return v.Kind == event.ErrorRecipient && code != "5.1.7" && code != "5.1.8" &&
		(strings.HasPrefix(code, "5.1.") || strings.HasPrefix(code, "5.2."))
}

// handOver gives recipients to the next way out. Their verdicts are on record by now.
func (p *Pool) handOver(j *window.Job, h handover) {
	for _, s := range h.suspended {
		p.waiters.add(s, j.ID, h.recipients)
		p.RetryResumed() // the suspension may have ended in the meantime
	}
	if h.to == nil {
		return
	}
	if l := p.o.Window.PassOn(j, h.recipients, h.ways, h.to); l != nil {
		p.Start(l)
	}
}
