package delivery

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"quorumta/delivery/breaker"
	"quorumta/delivery/recipient"
	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/delivery/worker"
	"quorumta/internal/goroutine"
	"quorumta/mail"
	"quorumta/policy/providers"
	"quorumta/queue/leader"
	"quorumta/queue/state"
)

// breakerPollInterval is how often the record of a next hop is polled while it holds failures.
const breakerPollInterval = time.Second

// watchHop polls the record of a next hop in the probe scheduler, for as long as it holds failures. That retries the
// mail that waits for the hop, and ends the delegations that are not needed any more.
func (d *Deliverer) watchHop(s *site.Site) {
	d.Schedule("record of "+s.Key(), breakerPollInterval, func(ctx context.Context) time.Duration {
		checks, nextPoll := s.PollCauses()
		for _, check := range checks {
			d.startProbe(ctx, check)
		}
		if !s.Breaker().IsActive() {
			return nextPoll
		}
		d.pollBreaker(ctx, s)
		return breakerPollInterval
	})
}

// logBreaker logs the state of a destination's breaker.
func (d *Deliverer) logBreaker(s *site.Site) {
	if r, open := s.Breaker().Refusal(); open {
		d.o.Log.Warn("circuit breaker opened: the next hop refuses this node's mail, which stays queued", "site", s.Key(),
			"host", r.Host, "reply", r.Reply.String())
	} else {
		d.o.Log.Info("circuit breaker closed", "site", s.Key())
	}
}

// pollBreaker polls the circuit breaker of s and does the resulting work: it logs a change of state, announces repaired
// domains to the other nodes, makes the chosen recipients due, and removes the suppressions that mistaken bounces have
// caused.
func (d *Deliverer) pollBreaker(ctx context.Context, s *site.Site) {
	work := s.Breaker().Poll(func(k breaker.Key) (breaker.State, mail.Reply) {
		q := d.leaderOf(k.ID)
		replica := cmp.Or(q, d.helpedReplica(k.ID))
		if replica == nil || !s.UsesBreaker() {
			return breaker.Gone, mail.Reply{}
		}
		r, ok := replica.Progress(k.ID, k.N)
		if !ok || r.MessageHeld || !r.Phase.IsQueued() || recipient.AwaitsRepeat(&r.Recipient) {
			return breaker.Gone, mail.Reply{}
		}
		if q != nil && r.Tries > 1 && q.Now().Sub(r.LastFailed).Abs() < 2*breakerPollInterval {
			return breaker.Busy, r.Reply // the record of another upstream may have just retried it
		}
		if q != nil && r.Phase == state.Pending && r.Due.After(q.Now()) {
			return breaker.Deferred, r.Reply
		}
		return breaker.Busy, r.Reply
	})
	if work.Changed {
		d.logBreaker(s)
	}
	for _, domain := range work.RepairedDomains {
		if hosts := s.Hosts(); len(hosts) > 0 {
			d.failures.Announce(hosts[0].Name + " " + domain)
		}
	}
	byMessage := map[mail.MessageID][]uint32{}
	for _, k := range work.Retry {
		byMessage[k.ID] = append(byMessage[k.ID], k.N)
	}
	d.retryNow(ctx, byMessage)
	if d.o.Unsuppress == nil {
		return
	}
	for _, b := range work.MistakenBounces {
		if err := d.o.Unsuppress(ctx, b.Application, b.Address, d.o.Now().Sub(b.At)); err != nil {
			d.o.Log.Warn("failed to remove a suppression that a broken next hop caused", "site", s.Key(), "error", err)
			return
		}
	}
}

// retrySampleAtHost retries one of the messages that wait for a host, because it has accepted mail from another node. The
// announcement is the host's name, followed by a space and a recipient domain if it concerns only that. After
// worker.FreeConnectionsPrefix, it means that the host has connections to spare.
func (d *Deliverer) retrySampleAtHost(announcement string) {
	announcement, free := strings.CutPrefix(announcement, worker.FreeConnectionsPrefix)
	host, domain, oneDomain := strings.Cut(announcement, " ")
	for _, s := range d.sites.Matching(map[string]bool{strings.ToLower(host): true}) {
		if !slices.ContainsFunc(s.Hosts(), func(h route.Host) bool { return strings.EqualFold(h.Name, host) }) {
			continue
		}
		switch {
		case free:
			s.TakeOverConnections()
		case oneDomain:
			s.Breaker().RecordRepair(domain)
		default:
			s.Breaker().RequestSamples()
		}
	}
}

// retryNow makes the given recipients of each message due.
func (d *Deliverer) retryNow(ctx context.Context, byMessage map[mail.MessageID][]uint32) {
	var group errgroup.Group
	group.SetLimit(flushConcurrency)
	for id, recipients := range byMessage {
		q := d.leaderOf(id)
		if q == nil || ctx.Err() != nil {
			continue
		}
		if _, queued := q.Phase(id, 0); queued {
			slices.Sort(recipients)
			group.Go(func() error { return d.makeDue(ctx, q, id, slices.Compact(recipients)) })
		}
	}
	if err := group.Wait(); err != nil && ctx.Err() == nil {
		d.o.Log.Warn("failed to reschedule mail that a next hop had refused; it follows its retry schedule", "error", err)
	}
}

// adoptRefused adds the shard's deferred mail to the records of its next hops.
func (d *Deliverer) adoptRefused(ctx context.Context, q *leader.Leader) {
	defer func() { _ = goroutine.ReportPanic(d.o.Log, "routing of mail that a next hop had refused", recover()) }()
	public := map[string]bool{}
	forEachDeferred(ctx, q, func(m *state.Message) { d.adoptMessage(ctx, q, m, public, false) })
}

// adoptDelegated schedules adoptMessage for a message that a helper has deferred.
func (d *Deliverer) adoptDelegated(deferred *state.Message) {
	id := deferred.Accepted.ID
	d.Schedule("adoption of "+string(id), loadingPause(deferred), func(ctx context.Context) time.Duration {
		if q, m := d.findMessage(id); m != nil {
			d.adoptMessage(ctx, q, m, map[string]bool{}, true)
		}
		return 0
	})
}

// adoptMessage adds the recipients of m that a configured next hop has deferred to that hop's circuit breaker. It adds
// the hosts that turn out not to be configured to publicHosts, so that later calls need not route their mail. helped is
// set if a helper node has just tried m.
func (d *Deliverer) adoptMessage(ctx context.Context, q *leader.Leader, m *state.Message, publicHosts map[string]bool, helped bool) {
	var deferred []uint32
	for i := range m.Recipients {
		r := &m.Recipients[i]
		if r.Phase == state.Pending && site.StageOf(r.Error) != providers.AtSession && !publicHosts[r.Host] {
			deferred = append(deferred, uint32(i))
		}
	}
	if len(deferred) == 0 || !d.sites.ProviderProfiles().CircuitBreakerEnabled() {
		return
	}
	for _, g := range d.routeAll(ctx, q, m, deferred).Groups {
		targets := g.Targets()
		t := breaker.Transaction{Host: m.Recipients[g.Recipients[0]].Host, Application: m.Accepted.Owner(), HasUpstreams: len(targets) > 1, Helped: helped}
		repliedIndex := slices.IndexFunc(targets, func(x route.Target) bool {
			return slices.ContainsFunc(x.Hosts, func(h route.Host) bool { return h.Name == t.Host })
		})
		g.Target = targets[max(repliedIndex, 0)]
		if !g.Target.Configured {
			publicHosts[t.Host] = repliedIndex >= 0
			continue
		}
		s := d.siteOf(g, m)
		for _, n := range g.Recipients {
			stored := &m.Recipients[n]
			r := breaker.NewResult(m, n, d.o.Now().Add(stored.FirstFailed.Sub(q.Now())))
			r.Kind = stored.Error
			r.Transmitted = s.MayFollowDot(r.Kind)
			r.Reply, _ = stored.Quote()
			r.Class = s.Classify(r.Kind, r.Reply)
			r.Rejected = r.Reply.Permanent() && !r.Class.Temporary
			if pattern, _ := s.MatchPattern(r.Reply); pattern == nil || r.Rejected {
				t.Results = append(t.Results, r)
			}
		}
		s.Breaker().Adopt(&t)
	}
}

// refusingSites returns the configured next hops that refuse this node, for the metrics.
func (d *Deliverer) refusingSites() (list []worker.RefusingSite) {
	for _, s := range d.sites.All() {
		if r, ok := s.Refusal(); ok && !d.IsStale(s) {
			list = append(list, worker.RefusingSite{Site: s.Key(), Reply: breaker.Quote(r.Reply), Duration: d.o.Now().Sub(r.Since)})
		}
	}
	return list
}

// refusedRecipients returns the recipients of m that are retried early, and whether the breaker of their hop is open.
func (d *Deliverer) refusedRecipients(m *state.Message) map[uint32]bool {
	refused := map[uint32]bool{}
	for _, b := range d.activeBreakers() {
		_, open := b.Refusal()
		for n := range uint32(len(m.Recipients)) {
			if b.HasWaiter(breaker.Key{ID: m.Accepted.ID, N: n}) {
				refused[n] = refused[n] || open
			}
		}
	}
	return refused
}

// activeBreakers returns the breakers that hold failures.
func (d *Deliverer) activeBreakers() (active []*breaker.Breaker) {
	for _, s := range d.sites.All() {
		if s.Breaker().IsActive() {
			active = append(active, s.Breaker())
		}
	}
	return active
}

// failsInTransaction reports whether the host failure of recipient n occurs after the session is set up, so that one
// of the breakers decides when it is retried.
func failsInTransaction(breakers []*breaker.Breaker, m *state.Message, n uint32) bool {
	return slices.ContainsFunc(breakers, func(b *breaker.Breaker) bool {
		return b.EndsSessionsOf(breaker.Key{ID: m.Accepted.ID, N: n}, m.Recipients[n].Error)
	})
}
