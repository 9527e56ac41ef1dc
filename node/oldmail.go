package node

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"quorumta/admin/alert"
	"quorumta/config"
	"quorumta/delivery/site"
	"quorumta/mail"
	"quorumta/policy/providers"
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
	// maxOldMailScanAge is how long the scan of an unchanged queue is reused.
	maxOldMailScanAge = time.Hour
)

// oldMailScanner finds the mail that has been queued for alert.OldMailAge. It is not safe for concurrent use.
type oldMailScanner struct {
	node *node
	// warnings has an entry for each envelope of the last scan whose delay warning has been looked up.
	warnings map[oldEnvelope]warningLookup
	// last is the last scan, or nil.
	last *oldMailScan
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

// oldMailScan is the state of one scan.
type oldMailScan struct {
	found []alert.OldMail
	// seen and applications index found.
	seen             map[alert.OldMail]bool
	applications     map[string]bool
	routineDeferrals map[oldEnvelope]*routineDeferral

	// The result is valid for one configuration and one state of each shard that has been read. At expires, another
	// message or recipient becomes old.
	config    *config.File
	ledShards []uint16
	versions  map[uint16]state.Version
	expires   time.Time
}

// isOld reports whether alert.OldMailAge has passed between since and now. If not, the scan expires when it has.
func (s *oldMailScan) isOld(since, now time.Time) bool {
	at := since.Add(alert.OldMailAge)
	if now.Before(at) && at.Before(s.expires) {
		s.expires = at
	}
	return !now.Before(at)
}

// newOldMailScanner returns an implementation of alert.Options.OldMail.
func (n *node) newOldMailScanner() func(context.Context) []alert.OldMail {
	s := &oldMailScanner{node: n, warnings: map[oldEnvelope]warningLookup{}}
	return s.list
}

// list returns the old mail of the shards that the node leads. It reads the queue only if the result may have changed.
func (s *oldMailScanner) list(ctx context.Context) []alert.OldMail {
	n := s.node
	var ledShards, followedShards []uint16
	for _, shard := range n.queue.HostedShards() {
		if n.cluster.Leader(shard) == n.startConfig.Node {
			ledShards = append(ledShards, shard)
		} else {
			followedShards = append(followedShards, shard)
		}
	}
	if !s.isCurrent(ledShards) {
		s.last = n.scanOldMail(ctx, ledShards, followedShards)
	}
	s.addUnwarned(ctx, s.last)
	return slices.Clone(s.last.found)
}

// isCurrent reports whether another scan would have the result of the last.
func (s *oldMailScanner) isCurrent(ledShards []uint16) bool {
	n := s.node
	last := s.last
	if last == nil || last.config != n.runningConfig.Load() || !slices.Equal(last.ledShards, ledShards) || !n.queue.Now().Before(last.expires) {
		return false
	}
	for shard, scanned := range last.versions {
		same := false
		_ = n.queue.View(shard, func(r state.Reader) { same = state.VersionOf(r).IsSame(scanned) })
		if !same {
			return false
		}
	}
	return true
}

// scanOldMail finds the old mail in ledShards, which this node leads. It may read followedShards too, because the
// messages of one device may be spread over them.
func (n *node) scanOldMail(ctx context.Context, ledShards, followedShards []uint16) *oldMailScan {
	scan := &oldMailScan{
		seen: map[alert.OldMail]bool{}, applications: map[string]bool{}, routineDeferrals: map[oldEnvelope]*routineDeferral{},
		config: n.runningConfig.Load(), ledShards: ledShards, versions: map[uint16]state.Version{}, expires: n.queue.Now().Add(maxOldMailScanAge),
	}
	for _, shard := range ledShards {
		n.eachOldRecipient(ctx, scan, shard, func(m *state.Message, r *state.Recipient) {
			stuck := n.isStuck(scan, m, r)
			if stuck && isLeftToSender(m, r) {
				scan.addRoutineDeferral(m, r)
				stuck = false
			}
			if !stuck && scan.markIfNew(alert.OldMail{}) {
				scan.found = append(scan.found, alert.OldMail{Since: m.At})
			}
			if stuck && scan.markIfNew(alert.OldMail{Application: m.Accepted.Owner().String(), Host: r.Host, Reply: r.Reply.String()}) {
				scan.found = append(scan.found, describeOldMail(m, r))
			}
		})
	}
	for _, shard := range followedShards {
		if len(scan.routineDeferrals) == 0 {
			break
		}
		n.eachOldRecipient(ctx, scan, shard, func(m *state.Message, r *state.Recipient) {
			if d := scan.routineDeferrals[oldEnvelopeOf(m, r)]; d != nil && n.isStuck(scan, m, r) {
				d.repeated = true
			}
		})
	}
	return scan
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
			lookup = warningLookup{failed: s.node.queue.DelayWarningFailed(ctx, d.id), first: cmp.Or(lookup.first, now), last: now}
			s.warnings[e] = lookup
		}
		if lookup.failed && scan.markIfNew(d.old) {
			scan.found = append(scan.found, d.old)
		}
	}
}

// markIfNew reports whether the result needs an entry for old, and if so, records that it has one.
func (s *oldMailScan) markIfNew(old alert.OldMail) bool {
	key := alert.OldMail{Application: old.Application, Host: old.Host, Reply: mailflow.ReplyCodes(old.Reply)}
	if s.seen[key] || (s.applications[key.Application] && len(s.found) >= maxOldMail) {
		return false
	}
	s.seen[key] = true
	s.applications[key.Application] = true
	return true
}

// addRoutineDeferral records a recipient that is deferred for an everyday reason.
func (s *oldMailScan) addRoutineDeferral(m *state.Message, r *state.Recipient) {
	e := oldEnvelopeOf(m, r)
	if d := s.routineDeferrals[e]; d != nil {
		d.repeated = d.repeated || d.id != m.Accepted.ID
	} else if len(s.routineDeferrals) < maxOldEnvelopes {
		s.routineDeferrals[e] = &routineDeferral{old: describeOldMail(m, r), id: m.Accepted.ID}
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

// eachOldRecipient calls f for the queued recipients of a shard's messages that are older than alert.OldMailAge.
func (n *node) eachOldRecipient(ctx context.Context, scan *oldMailScan, shard uint16, f func(*state.Message, *state.Recipient)) {
	scan.versions[shard] = state.Version{}
	_ = n.queue.View(shard, func(r state.Reader) { // a replica that has just closed has a new leader
		scan.versions[shard] = state.VersionOf(r)
		state.EachQueued(r, "", func(id mail.MessageID) bool {
			if _, at, ok := state.Acceptance(r, id); ok && !scan.isOld(at, n.queue.Now()) {
				return false // IDs sort by time
			}
			m, ok := state.Load(r, id)
			if !ok {
				return true
			}
			for i := range m.Recipients {
				if m.Recipients[i].Phase.IsQueued() {
					f(m, &m.Recipients[i])
				}
			}
			return ctx.Err() == nil
		})
	})
}

// isStuck reports whether a recipient of one of our clients has been deferred for alert.OldMailAge.
func (n *node) isStuck(scan *oldMailScan, m *state.Message, r *state.Recipient) bool {
	switch {
	case m.Held || m.Suspended || r.Phase == state.Held || r.Error == event.ErrorNone:
		return false
	case m.Accepted.Originator() == mail.RelayApplication() || !n.queue.IsOwnMail(&m.Accepted):
		return false
	}
	return scan.isOld(r.FirstFailed, n.queue.Now())
}

// isLeftToSender reports whether a recipient has a wrong address or a full mailbox, and its sender is due a bounce.
func isLeftToSender(m *state.Message, r *state.Recipient) bool {
	class := providers.Default().Classify(providers.Source{Stage: site.StageOf(r.Error)}, r.Reply)
	isRoutine := (mailflow.IsRoutineFailure(r.Reply, class) && class.Meaning != "greylisted") || mailflow.IsUnknownDomain(r.Reply)
	return isRoutine && !m.Accepted.Envelope.From.IsNull() && r.Notify.Wants(mail.NotifyFailure)
}
