package delivery

import (
	"context"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"quorumta/delivery/internal/breaker"
	"quorumta/delivery/meters"
	"quorumta/delivery/site"
	"quorumta/internal/policy/providers"
	"quorumta/internal/system/panics"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/state"
)

// breakerPollInterval is how often active circuit breakers are polled.
const breakerPollInterval = time.Second

// runBreakers retries the mail that waits for circuit breakers, until ctx is canceled.
func (d *Deliverer) runBreakers(ctx context.Context) {
	wasOpen := map[*site.Site]bool{}
	for ctx.Err() == nil {
		active := false
		for _, s := range d.sites.All() {
			if s.Breaker().Active() || wasOpen[s] {
				active = true
				d.pollBreaker(ctx, s)
				d.logBreaker(s, wasOpen)
			}
		}
		if !active {
			select {
			case <-ctx.Done():
			case <-d.sites.BreakerOpened():
			}
		}
		pause(ctx, breakerPollInterval, nil)
	}
}

// logBreaker logs a change in the state of a destination's breaker, and updates wasOpen.
func (d *Deliverer) logBreaker(s *site.Site, wasOpen map[*site.Site]bool) {
	switch r, open := s.Breaker().Refusal(); {
	case open && !wasOpen[s]:
		d.o.Log.Warn("circuit breaker opened: the next hop refuses this node's mail, which stays queued", "site", s.Key(), "host", r.Host, "reply", r.Reply.String())
		wasOpen[s] = true
	case !open && wasOpen[s]:
		d.o.Log.Info("circuit breaker closed", "site", s.Key())
		delete(wasOpen, s)
	}
}

// pollBreaker does the work that a destination's breaker asks for.
func (d *Deliverer) pollBreaker(ctx context.Context, s *site.Site) {
	var q *queue.Leader
	var m *state.Message
	_, open := s.Breaker().Refusal()
	work := s.Breaker().Poll(func(k breaker.Key) breaker.State {
		if m == nil || m.Accepted.ID != k.ID {
			q, m = d.findMessage(k.ID)
			if q == nil {
				m = d.findDelegated(k.ID)
			}
		}
		switch {
		case m == nil || m.Held || int(k.N) >= len(m.Recipients) || !m.Recipients[k.N].Phase.IsQueued():
			return breaker.Gone
		case open && q != nil && q.Now().Sub(m.Recipients[k.N].LastFailed).Abs() < 2*breakerPollInterval:
			return breaker.Busy // the breaker of another upstream may have just retried it
		case q != nil && m.Recipients[k.N].Phase == state.Pending && m.Recipients[k.N].Due.After(q.Now()):
			return breaker.Deferred
		}
		return breaker.Busy
	})
	byMessage := map[mail.MessageID][]uint32{}
	for _, k := range work.Retry {
		byMessage[k.ID] = append(byMessage[k.ID], k.N)
	}
	d.retryNow(ctx, byMessage)
	if d.o.Unsuppress == nil {
		return
	}
	for _, b := range work.Mistakes {
		if err := d.o.Unsuppress(ctx, b.Application, b.Address, d.o.Now().Sub(b.At)); err != nil {
			d.o.Log.Warn("failed to remove a suppression that a broken next hop caused", "site", s.Key(), "error", err)
			return
		}
	}
}

// retryNow makes the given recipients of each message due.
func (d *Deliverer) retryNow(ctx context.Context, byMessage map[mail.MessageID][]uint32) {
	var group errgroup.Group
	group.SetLimit(flushConcurrency)
	for id, recipients := range byMessage {
		if q, m := d.findMessage(id); m != nil && ctx.Err() == nil {
			slices.Sort(recipients)
			group.Go(func() error { return d.makeDue(ctx, q, id, slices.Compact(recipients)) })
		}
	}
	if err := group.Wait(); err != nil && ctx.Err() == nil {
		d.o.Log.Warn("failed to reschedule mail that a next hop had refused; it follows its retry schedule", "error", err)
	}
}

// adoptRefused retries the mail that was waiting for a circuit breaker of the shard's previous leader. If the hop
// refuses this node too, the mail then waits for this node's breaker.
func (d *Deliverer) adoptRefused(ctx context.Context, q *queue.Leader) {
	defer func() { _ = panics.Report(d.o.Log, "routing of mail that a next hop had refused", recover()) }()
	known := d.sites.ProviderProfiles()
	if !known.CircuitBreaker() {
		return
	}
	byMessage := map[mail.MessageID][]uint32{}
	forEachDeferred(ctx, q, func(m *state.Message) {
		var refused []uint32
		for i := range m.Recipients {
			r := &m.Recipients[i]
			stage := site.StageOf(r.Error)
			if r.Phase != state.Pending || stage == providers.AtSession {
				continue
			}
			class := known.Classify(providers.Source{Provider: known.ProviderOf(r.Host).Name, Relay: true, Stage: stage}, r.Reply)
			if breaker.WasRefused(r.Error, class, r.Reply) {
				refused = append(refused, uint32(i))
			}
		}
		if len(refused) == 0 {
			return
		}
		for _, g := range d.routeAll(ctx, q, m, refused).Groups {
			if g.Target.Named {
				id := mail.MessageID(strings.Clone(string(m.Accepted.ID)))
				byMessage[id] = append(byMessage[id], g.Recipients...)
			}
		}
	})
	d.retryNow(ctx, byMessage)
}

// refusingSites returns the configured next hops that refuse this node, for the metrics.
func (d *Deliverer) refusingSites() (list []meters.Refusing) {
	for _, s := range d.sites.All() {
		if r, ok := s.Refusal(); ok && !d.Stale(s) {
			list = append(list, meters.Refusing{Site: s.Key(), Reply: breaker.Quote(r.Reply), Since: d.o.Now().Sub(r.Since)})
		}
	}
	return list
}

// refusedRecipients returns the recipients of m that wait for an open circuit breaker.
func (d *Deliverer) refusedRecipients(m *state.Message) map[uint32]bool {
	refused := map[uint32]bool{}
	for _, s := range d.sites.All() {
		if !s.Breaker().Active() {
			continue
		}
		for n := range uint32(len(m.Recipients)) {
			if s.Breaker().HasWaiter(breaker.Key{ID: m.Accepted.ID, N: n}) {
				refused[n] = true
			}
		}
	}
	return refused
}
