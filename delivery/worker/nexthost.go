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

// mostHosts is how many hosts of a site one attempt offers a message to, where
// each puts it off.
const mostHosts = 5

// onward is how far an attempt has gone from host to host.
type onward struct {
	tried []route.Host
	// settled counts recipients who went no further than an earlier host; more:
	// some of them are due again at once.
	settled int
	more    bool
	// detour: the connection is for this message alone. A host of lower preference
	// gets what others have put off, and nothing else.
	detour bool
}

// tryNextHost takes those recipients on to the next host that this one has put off (RFC
// 5321, section 5.1), and settles the others. It is false where there is nobody or
// nowhere to go: then the verdicts stand.
func (w *worker) tryNextHost(ctx context.Context, a *Attempt, res transport.Result, failed bool, verdicts []outcome.Verdict) bool {
	rest, done := w.putOff(verdicts)
	from, ok := site.HostOf(w.conn)
	if len(rest) == 0 || !ok || !w.sent || len(a.tried)+1 >= mostHosts || w.work.Err() != nil {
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
	w.disconnect() // first: there may be one connection at a time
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
	a.detour = to.Group != from.Group && !failed && !refuses(res.Mail)
	return true
}

// putOff are the recipients whom another host may take, and the verdicts on the
// others. Nobody goes on where somebody is in doubt, or where the operator has said
// what follows from such a reply, or the host itself speaks of us.
func (w *worker) putOff(verdicts []outcome.Verdict) (rest []uint32, done []outcome.Verdict) {
	for i := range verdicts {
		v := &verdicts[i]
		if v.What == outcome.Doubted {
			return nil, nil
		}
		if v.What != outcome.Deferred {
			done = append(done, *v)
			continue
		}
		if pattern, _ := w.lane.Site.Heard(v.Reply); pattern != nil || w.lane.Site.Match(v.Reply).Do.SparesOtherHosts() {
			return nil, nil
		}
		rest = append(rest, v.Recipient)
	}
	return rest, done
}

func refuses(r mail.Reply) bool { return r.Code >= 400 }

// recordPart records the outcome of those recipients of an attempt who go no further.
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
