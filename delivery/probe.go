package delivery

import (
	"context"
	"slices"
	"strings"
	"time"

	"quorumta/delivery/failures"
	"quorumta/delivery/retry"
	"quorumta/delivery/route"
	"quorumta/delivery/sorting"
	"quorumta/delivery/waiting"
	"quorumta/internal/system/panics"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

const (
	// probesAtOnce is how many causes of waiting are looked at together.
	probesAtOnce = 8
	// probePause is the shortest time between two looks at what there is.
	probePause = 500 * time.Millisecond
	// suspendedPause is how soon somebody looks whether an order still has a site's mail wait.
	suspendedPause = 5 * time.Second
	// surveyShare is how many times its own duration a survey rests, at least surveyRest.
	surveyShare = 19
	surveyRest  = time.Second
)

// reason is why a cause is looked at again.
type reason uint8

const (
	// hostAway is a host that the operator has named: it is ours, and all mail may go there.
	hostAway reason = iota
	// hostRefuses is one that has answered. It need not hear the same so often: a login may be
	// locked.
	hostRefuses
	noRoute
	// hostForeign are the hosts of others, of which only the names are looked up.
	hostForeign
)

// paces say how soon a cause is looked at again, at first and at most.
var paces = map[reason][2]time.Duration{
	hostAway:    {2 * time.Second, 2 * time.Second},
	hostRefuses: {30 * time.Second, 15 * time.Minute},
	noRoute:     {2 * time.Second, time.Minute},
	hostForeign: {time.Minute, time.Hour},
}

// PutOff implements worker.Dispatcher.
func (d *Deliverer) PutOff(m *state.Message, n uint32, kind event.ErrorKind, host string, tried bool) {
	cause, ok := causeOf(&state.Recipient{Recipient: m.Recipients[n].Recipient, Phase: state.Pending, Error: kind, Host: host})
	if ok {
		d.failures.waiting.Add(cause, waiting.Example{ID: m.Accepted.ID, Recipient: n}, tried, d.o.Now())
		d.failures.latest.add(m.Accepted.ID, m.At, d.o.Now())
	}
}

// survey finds out what the mail of a shard waits for, until ctx ends: when this node has begun to
// lead it, and when operators have changed which mail may go. A host may have come back while a
// message was held.
func (d *Deliverer) survey(ctx context.Context, q *queue.Office) {
	for first := true; ctx.Err() == nil; first = false {
		began := d.o.Now()
		d.findCauses(ctx, q, first)
		pause(ctx, max(surveyRest, surveyShare*d.o.Now().Sub(began)), nil)
		select {
		case <-ctx.Done():
		case <-q.Operated():
		}
	}
}

// findCauses notes what each message waits for. With learn, its host counts as failing.
func (d *Deliverer) findCauses(ctx context.Context, q *queue.Office, learn bool) {
	eachWaiting(ctx, q, func(m *state.Message) {
		for i := range m.Recipients {
			r := &m.Recipients[i]
			cause, ok := causeOf(r)
			if !ok {
				continue
			}
			d.failures.waiting.Add(cause, waiting.Example{ID: m.Accepted.ID, Recipient: uint32(i)}, false, d.o.Now())
			if learn && cause.Host != "" {
				d.failures.Learn(cause.Host, r.FirstFailed, r.Error, r.Reply)
			}
		}
	})
}

// probeCauses finds out whether mail need not wait any more, until ctx ends.
func (d *Deliverer) probeCauses(ctx context.Context) {
	under := make(chan struct{}, probesAtOnce)
	for ctx.Err() == nil {
		for _, due := range d.failures.waiting.Take(probesAtOnce-len(under), d.o.Now()) {
			under <- struct{}{}
			d.recorders.Go(func() {
				defer func() {
					if err := panics.Caught(d.o.Log, "probing the next hop of "+string(due.ID), recover()); err != nil {
						d.still(due.Cause, hostForeign)
					}
					<-under
				}()
				d.probe(ctx, due)
			})
		}
		pause(ctx, probePause, nil)
		if len(under) < probesAtOnce {
			pause(ctx, d.failures.waiting.Rest(d.o.Now()), d.failures.waiting.Stirred())
		}
	}
}

// pause waits for a time, until something is sent, or ctx ends.
func pause(ctx context.Context, d time.Duration, stirred <-chan struct{}) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-stirred:
	case <-timer.C:
	}
}

// probe looks at one cause: does the example's mail have a host now that takes it? That may be another
// one than before, or have another address.
func (d *Deliverer) probe(ctx context.Context, due waiting.Due) {
	q, m := d.find(due.ID)
	if m == nil || m.Held || m.Recipients[due.Recipient].Phase != state.Pending {
		d.failures.waiting.Forget(due)
		return
	}
	all := d.routeAll(ctx, q, m, []uint32{due.Recipient})
	switch {
	case len(all.Ended) > 0 && all.Ended[0].List[0].Decision.Kind != route.Fail:
		d.still(due.Cause, noRoute)
		return
	case len(all.Groups) == 0: // it ends, or others come in its place
		d.back(due.Cause)
		return
	}
	g := all.Groups[0]
	moved := due.Host == "" || !slices.ContainsFunc(g.Target.Hosts, func(h route.Host) bool { return strings.EqualFold(h.Name, due.Host) })
	if !g.Target.Named && !due.Asked {
		if moved {
			d.back(due.Cause)
		} else {
			d.still(due.Cause, hostForeign)
		}
		return
	}
	d.probeSites(ctx, due, g, m)
}

// probeSites connects to the sites of a group until one takes a session.
func (d *Deliverer) probeSites(ctx context.Context, due waiting.Due, g sorting.Group, m *state.Message) {
	probed, why := false, hostAway
	for _, g.Target = range g.Targets() {
		s := d.siteOf(g, m)
		if d.suspensions.Waits(s) {
			continue
		}
		probed = true
		works, failure := s.Probe(ctx)
		if works {
			keys := failures.Hosts(g.Target.Hosts)
			for _, key := range keys { // its mail would not be tried otherwise
				d.failures.Worked(key, keys)
			}
			d.back(due.Cause)
			return
		}
		if failure != nil && (failure.Reply.Code != 0 || retry.ClassOf(failure.Kind) != retry.Host || failure.Kind == event.ErrorAuth) {
			why = hostRefuses
		}
	}
	if !probed {
		d.failures.waiting.Later(due, suspendedPause, d.o.Now())
		return
	}
	d.still(due.Cause, why)
}

// still has a cause looked at again later.
func (d *Deliverer) still(c waiting.Cause, why reason) {
	d.failures.waiting.Still(c, paces[why][0], paces[why][1], d.o.Now())
}

// back has the mail tried that waits for a cause which is gone.
func (d *Deliverer) back(c waiting.Cause) {
	d.failures.waiting.Gone(c, d.o.Now())
	name := c.Host
	if name == "" {
		name = domainKey(c.Domain)
	}
	d.failures.recovered.add([]string{name})
}
