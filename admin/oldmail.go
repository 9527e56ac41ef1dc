package admin

import (
	"cmp"
	"context"
	"maps"
	"time"

	"quorumta/admin/alert"
	"quorumta/cluster"
	"quorumta/config"
	"quorumta/delivery/site"
	"quorumta/mail"
	"quorumta/policy/providers"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/state"
	"quorumta/telemetry/mailflow"
)

const (
	// maxOldMail limits the result of a scan, apart from one entry for each application.
	maxOldMail = 200
	// A scan tracks up to maxOldEnvelopes, and looks up the delay warnings of up to maxWarningLookups of them, within
	// warningLookupTimeout.
	maxOldEnvelopes      = 10_000
	maxWarningLookups    = 50
	warningLookupTimeout = 10 * time.Second
	// maxOldMailScanAge is how long the scan of an unchanged period is reused.
	maxOldMailScanAge = time.Hour
)

// oldMailScanner finds the mail that has been queued for alert.OldMailAge. It is not safe for concurrent use.
type oldMailScanner struct {
	node          *cluster.Node
	queue         *queue.Queue
	runningConfig func() *config.File
	// warnings has an entry for each envelope of the last scan whose delay warning has been looked up.
	warnings map[oldEnvelope]warningLookup
	// periods has the last scan of each shard, which is valid only for config.
	periods map[uint16]*state.PeriodCache[*oldMailScan]
	config  *config.File
}

// oldEnvelope holds a folded sender and recipient.
type oldEnvelope struct{ from, to string }

// warningLookup is the result of the lookups of a delay warning, and the times of the first and the last.
type warningLookup struct {
	failed      bool
	first, last time.Time
}

// routineDeferral describes the old mail with one envelope that is deferred for an everyday reason.
type routineDeferral struct {
	old alert.OldMail
	// id is one of the messages, and repeated is set if there are others.
	id       mail.MessageID
	repeated bool
}

// oldMailScan is the old mail of one period of a shard, or the sum of several.
type oldMailScan struct {
	found []alert.OldMail
	// seen and applications index found.
	seen             map[alert.OldMail]bool
	applications     map[string]bool
	routineDeferrals map[oldEnvelope]*routineDeferral

	// The remaining fields describe only a period. stuck has all envelopes that are deferred for too long.
	stuck map[oldEnvelope]bool
	// hasYoungMail is set if the scan stopped at a message that is not old. At expires, another message or recipient
	// becomes old.
	hasYoungMail bool
	expires      time.Time
}

// newOldMailScan returns an empty scan.
func newOldMailScan() *oldMailScan {
	return &oldMailScan{
		seen: map[alert.OldMail]bool{}, applications: map[string]bool{},
		routineDeferrals: map[oldEnvelope]*routineDeferral{}, stuck: map[oldEnvelope]bool{},
	}
}

// isOld reports whether alert.OldMailAge has passed between since and now. If not, the scan expires when it has.
func (s *oldMailScan) isOld(since, now time.Time) bool {
	at := since.Add(alert.OldMailAge)
	if now.Before(at) && at.Before(s.expires) {
		s.expires = at
	}
	return !now.Before(at)
}

// NewOldMailScanner returns an implementation of alert.Options.OldMail.
func NewOldMailScanner(node *cluster.Node, q *queue.Queue, runningConfig func() *config.File) func(context.Context) []alert.OldMail {
	s := &oldMailScanner{node: node, queue: q, runningConfig: runningConfig, warnings: map[oldEnvelope]warningLookup{}}
	return s.list
}

// list returns the old mail of the shards that the node leads. It may read the other shards too, because the messages of
// one device may be spread over them.
func (s *oldMailScanner) list(ctx context.Context) []alert.OldMail {
	previous := s.periods
	if running := s.runningConfig(); running != s.config {
		s.config = running
		previous = nil
	}
	s.periods = map[uint16]*state.PeriodCache[*oldMailScan]{}
	all := newOldMailScan()
	var followedShards []uint16
	for _, shard := range s.queue.HostedShards() {
		if s.node.Leader(shard) != s.node.Name() {
			followedShards = append(followedShards, shard)
			continue
		}
		s.eachPeriod(ctx, shard, previous[shard], all.merge)
	}
	if len(all.routineDeferrals) > 0 {
		for _, shard := range followedShards {
			s.eachPeriod(ctx, shard, previous[shard], all.markRepeated)
		}
	}
	s.addUnwarned(ctx, all)
	return all.found
}

// eachPeriod calls f with the old mail of each period of a shard. It reads only the periods for which previous, which may
// be nil, has no valid scan.
func (s *oldMailScanner) eachPeriod(ctx context.Context, shard uint16, previous *state.PeriodCache[*oldMailScan], f func(*oldMailScan)) {
	previous = cmp.Or(previous, new(state.PeriodCache[*oldMailScan]))
	next := new(state.PeriodCache[*oldMailScan])
	s.periods[shard] = next
	_ = s.queue.View(shard, func(r state.Reader) { // a replica that has just closed has a new leader
		for period := range state.QueuedPeriods(r) {
			scan, ok := previous.Get(r, period)
			if !ok || !s.queue.Now().Before(scan.expires) {
				scan = s.scanOldMail(ctx, r, period)
			}
			if ctx.Err() != nil {
				return
			}
			next.Put(r, period, scan, 1+len(scan.found)+len(scan.stuck))
			f(scan)
			if scan.hasYoungMail { // IDs sort by time
				return
			}
		}
	})
}

// scanOldMail finds the old mail of one period.
func (s *oldMailScanner) scanOldMail(ctx context.Context, view state.Reader, period state.Period) *oldMailScan {
	scan := newOldMailScan()
	scan.expires = s.queue.Now().Add(maxOldMailScanAge)
	state.EachPartInPeriod(view, period, func(m *state.Message) bool {
		if !scan.isOld(m.At, s.queue.Now()) {
			scan.hasYoungMail = true
			return false
		}
		for i := range m.Recipients {
			if r := &m.Recipients[i]; r.Phase.IsQueued() {
				scan.addRecipient(m, r, s.isStuck(scan, m, r))
			}
		}
		return ctx.Err() == nil
	})
	return scan
}

// addRecipient records a queued recipient of an old message.
func (s *oldMailScan) addRecipient(m *state.Message, r *state.Recipient, stuck bool) {
	if !stuck {
		s.add(alert.OldMail{Since: m.At})
		return
	}
	envelope := oldEnvelopeOf(m, r)
	if len(s.stuck) < maxOldEnvelopes {
		s.stuck[envelope] = true
	}
	old := describeOldMail(m, r)
	if isLeftToSender(m, r) {
		s.addRoutineDeferral(envelope, routineDeferral{old: old, id: m.Accepted.ID})
		old = alert.OldMail{Since: m.At}
	}
	s.add(old)
}

// merge adds the old mail of a later period. It does not retain or modify that scan.
func (s *oldMailScan) merge(period *oldMailScan) {
	for _, old := range period.found {
		s.add(old)
	}
	for envelope, d := range period.routineDeferrals {
		s.addRoutineDeferral(envelope, *d)
	}
}

// markRepeated marks the routine deferrals whose envelope is also stuck in a period of another shard.
func (s *oldMailScan) markRepeated(period *oldMailScan) {
	for envelope := range period.stuck {
		if d := s.routineDeferrals[envelope]; d != nil {
			d.repeated = true
		}
	}
}

// addUnwarned adds the mail that keeps being deferred for one recipient, and whose delay warning has failed. It makes
// up to maxWarningLookups queries, and caches their results in s.warnings.
func (s *oldMailScanner) addUnwarned(ctx context.Context, scan *oldMailScan) {
	ctx, cancel := context.WithTimeout(ctx, warningLookupTimeout)
	defer cancel()
	maps.DeleteFunc(s.warnings, func(e oldEnvelope, _ warningLookup) bool { return scan.routineDeferrals[e] == nil })
	now := time.Now()
	lookups := 0
	for e, d := range scan.routineDeferrals {
		lookup := s.warnings[e]
		due := now.Sub(lookup.last) >= lookup.last.Sub(lookup.first) // the intervals double
		if d.repeated && !lookup.failed && due && lookups < maxWarningLookups {
			lookups++
			lookup = warningLookup{failed: s.queue.DelayWarningFailed(ctx, d.id), first: cmp.Or(lookup.first, now), last: now}
			s.warnings[e] = lookup
		}
		if lookup.failed {
			scan.add(d.old)
		}
	}
}

// add appends old to the result, unless an earlier entry stands for it.
func (s *oldMailScan) add(old alert.OldMail) {
	key := alert.OldMail{Application: old.Application, Host: old.Host, Reply: mailflow.ReplyCodes(old.Reply)}
	if s.seen[key] || (s.applications[key.Application] && len(s.found) >= maxOldMail) {
		return
	}
	s.seen[key] = true
	s.applications[key.Application] = true
	s.found = append(s.found, old)
}

// addRoutineDeferral records mail that is deferred for an everyday reason.
func (s *oldMailScan) addRoutineDeferral(envelope oldEnvelope, added routineDeferral) {
	if d := s.routineDeferrals[envelope]; d != nil {
		d.repeated = d.repeated || added.repeated || d.id != added.id
	} else if len(s.routineDeferrals) < maxOldEnvelopes {
		s.routineDeferrals[envelope] = &added
	}
}

// oldEnvelopeOf returns the envelope of a recipient.
func oldEnvelopeOf(m *state.Message, r *state.Recipient) oldEnvelope {
	return oldEnvelope{mail.Fold(m.Accepted.Envelope.From.String()), mail.Fold(r.Address.String())}
}

// describeOldMail returns the entry for a recipient that deserves a warning.
func describeOldMail(m *state.Message, r *state.Recipient) alert.OldMail {
	reply := mailflow.WithoutSubject(r.Reply, m.Accepted.Subject)
	old := alert.OldMail{Application: m.Accepted.Owner().String(), Host: r.Host, Reply: reply.Text, Since: m.At}
	if reply.Code != 0 {
		old.Reply = reply.String()
	}
	return old
}

// isStuck reports whether a recipient of one of our clients has been deferred for alert.OldMailAge.
func (s *oldMailScanner) isStuck(scan *oldMailScan, m *state.Message, r *state.Recipient) bool {
	switch {
	case m.Held || m.Suspended || r.Phase == state.Held || r.Error == event.ErrorNone:
		return false
	case m.Accepted.Originator() == mail.RelayApplication() || !s.queue.IsOwnMail(&m.Accepted):
		return false
	}
	return scan.isOld(r.FirstFailed, s.queue.Now())
}

// isLeftToSender reports whether a recipient has a wrong address or a full mailbox, and its sender is due a bounce.
func isLeftToSender(m *state.Message, r *state.Recipient) bool {
	class := providers.Default().Classify(providers.Source{Stage: site.StageOf(r.Error)}, r.Reply)
	isRoutine := (mailflow.IsRoutineFailure(r.Reply, class) && class.Meaning != "greylisted") || mailflow.IsUnknownDomain(r.Reply)
	return isRoutine && !m.Accepted.Envelope.From.IsNull() && r.Notify.Wants(mail.NotifyFailure)
}
