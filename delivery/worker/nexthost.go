package worker

import (
	"context"
	"slices"

	"quorumta/delivery/outcome"
	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/delivery/transport"
	"quorumta/mail"
)

// maxHosts is the maximum number of hosts to which one attempt offers a message that keeps being deferred.
const maxHosts = 5

// hostFailover tracks an attempt's progress from host to host.
type hostFailover struct {
	tried []route.Host
	// settled counts the recipients whose outcome was decided at an earlier host. more is set if some of them
	// are due again immediately.
	settled int
	more    bool
	// detour is set if the connection is only for this message. A lower-preference host receives only mail
	// that other hosts have deferred.
	detour bool
}

// tryNextHost connects to the next host for the recipients that this host deferred (RFC 5321, section 5.1),
// and records the outcome of the others. It returns false if there are no such recipients or no other host, in
// which case the verdicts stand.
func (w *worker) tryNextHost(ctx context.Context, a *Attempt, res transport.Result, failed bool, verdicts []outcome.Verdict) bool {
	rest, done := w.splitDeferred(verdicts)
	from, ok := site.HostOf(w.conn)
	if len(rest) == 0 || !ok || !w.sent || len(a.tried)+1 >= maxHosts || w.work.Err() != nil {
		return false
	}
	tried := append(slices.Clone(a.tried), from)
	if !w.lane.Site.Others(tried) || a.awaitClaim() != nil || !w.lane.Site.Await(ctx, len(rest), w.o.Idle) {
		return false
	}
	if res.Worked() {
		w.lane.Site.Worked()
	}
	if failed {
		w.lane.Site.Avoid(from)
	}
	w.disconnect() // close first, because the limit may be one connection
	conn, failure := w.lane.Site.Next(ctx, a.policy, tried)
	if failure != nil {
		w.lane.Site.Return(len(rest))
		return false
	}
	w.o.Meters.Connected(true)
	w.conn, w.carried = conn, 0
	w.learnFrom(slices.DeleteFunc(slices.Clone(verdicts), func(v outcome.Verdict) bool { return v.What != outcome.Deferred }))
	if len(done) > 0 {
		w.recordPart(a, done)
	}
	a.tried = tried
	a.recipients = rest
	a.claim.Recipients = rest
	to, _ := site.HostOf(conn)
	a.detour = to.Group != from.Group && !failed && !isNegative(res.Mail)
	return true
}

// splitDeferred returns the deferred recipients that another host may accept, and the verdicts for the rest.
// It returns nothing if a recipient is in doubt, a reply matches an operator's pattern, or the reply is about
// us and would be the same at other hosts.
func (w *worker) splitDeferred(verdicts []outcome.Verdict) (rest []uint32, done []outcome.Verdict) {
	for i := range verdicts {
		v := &verdicts[i]
		if v.What == outcome.Doubted {
			return nil, nil
		}
		if v.What != outcome.Deferred {
			done = append(done, *v)
			continue
		}
		if pattern, _ := w.lane.Site.Heard(v.Reply); pattern != nil || v.Class.Do.SparesOtherHosts() {
			return nil, nil
		}
		rest = append(rest, v.Recipient)
	}
	return rest, done
}

// isNegative reports whether r is a 4xx or 5xx reply.
func isNegative(r mail.Reply) bool { return r.Code >= 400 }

// recordPart records, in the background, the outcome of the recipients that do not move on to the next host.
func (w *worker) recordPart(a *Attempt, verdicts []outcome.Verdict) {
	own := *a
	own.recipients = nil
	for i := range verdicts {
		own.recipients = append(own.recipients, verdicts[i].Recipient)
		a.more = a.more || verdicts[i].What == outcome.Returned
	}
	a.settled += len(verdicts)
	w.learnFrom(verdicts)
	w.o.Recorders.Go(func() { own.Record(verdicts) })
}
