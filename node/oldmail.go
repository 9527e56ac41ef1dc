package node

import (
	"cmp"
	"context"
	"maps"
	"time"

	"quorumta/delivery/site"
	"quorumta/internal/admin/alert"
	"quorumta/internal/mailflow"
	"quorumta/internal/policy/providers"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

const (
	// maxOldMail limits the result of a scan, apart from one entry for each application.
	maxOldMail = 200
	// A scan tracks up to maxOldEnvelopes, and looks up the delay warnings of up to maxWarningLookups of them, within
	// warningLookupTimeout.
	maxOldEnvelopes      = 10_000
	maxWarningLookups    = 50
	warningLookupTimeout = 10 * time.Second
)

// oldMailScanner finds the mail that has been queued for alert.OldMailAge. It is not safe for concurrent use.
type oldMailScanner struct {
	node *node
	// warnings has an entry for each envelope of the last scan whose delay warning has been looked up.
	warnings map[oldEnvelope]warningLookup
}

// oldEnvelope holds a folded sender and recipient.
type oldEnvelope struct{ from, to string }

// warningLookup is the result of the lookups of a delay warning, and the times of the first and the last.
type warningLookup struct {
	failed      bool
	first, last time.Time
}

// everydayDeferral describes the old mail with one envelope that is deferred for an everyday reason.
type everydayDeferral struct {
	old alert.OldMail
	// id is one of the messages, and repeated is set if there are others.
	id       mail.MessageID
	repeated bool
}

// oldMailScan is the state of one scan.
type oldMailScan struct {
	found []alert.OldMail
	// seen and applications index found.
	seen         map[alert.OldMail]bool
	applications map[string]bool
	everyday     map[oldEnvelope]*everydayDeferral
}

// newOldMailScanner returns an implementation of alert.Options.OldMail.
func (n *node) newOldMailScanner() func(context.Context) []alert.OldMail {
	s := &oldMailScanner{node: n, warnings: map[oldEnvelope]warningLookup{}}
	return s.list
}

// list returns the old mail of the shards that the node leads. It reads the other shards too, because the messages of
// one device may be spread over them.
func (s *oldMailScanner) list(ctx context.Context) []alert.OldMail {
	n := s.node
	scan := &oldMailScan{seen: map[alert.OldMail]bool{}, applications: map[string]bool{}, everyday: map[oldEnvelope]*everydayDeferral{}}
	var followed []uint16
	for _, shard := range n.queue.Hosted() {
		if n.cluster.Leader(shard) != n.file.Node {
			followed = append(followed, shard)
			continue
		}
		n.eachOldRecipient(ctx, shard, func(m *state.Message, r *state.Recipient) {
			stuck := n.isStuck(m, r)
			if stuck && isLeftToSender(m, r) {
				scan.addEveryday(m, r)
				stuck = false
			}
			if !stuck && scan.admit(alert.OldMail{}) {
				scan.found = append(scan.found, alert.OldMail{Since: m.At})
			}
			if stuck && scan.admit(alert.OldMail{Application: m.Accepted.Owner().String(), Host: r.Host, Reply: r.Reply.String()}) {
				scan.found = append(scan.found, describeOldMail(m, r))
			}
		})
	}
	for _, shard := range followed {
		if len(scan.everyday) == 0 {
			break
		}
		n.eachOldRecipient(ctx, shard, func(m *state.Message, r *state.Recipient) {
			if d := scan.everyday[oldEnvelopeOf(m, r)]; d != nil && n.isStuck(m, r) {
				d.repeated = true
			}
		})
	}
	s.addUnwarned(ctx, scan)
	return scan.found
}

// addUnwarned adds the mail that keeps being deferred for one recipient, and whose delay warning has failed.
func (s *oldMailScanner) addUnwarned(ctx context.Context, scan *oldMailScan) {
	ctx, cancel := context.WithTimeout(ctx, warningLookupTimeout)
	defer cancel()
	maps.DeleteFunc(s.warnings, func(e oldEnvelope, _ warningLookup) bool { return scan.everyday[e] == nil })
	now := time.Now()
	lookups := 0
	for e, d := range scan.everyday {
		w := s.warnings[e]
		due := now.Sub(w.last) >= w.last.Sub(w.first) // the intervals double
		if d.repeated && !w.failed && due && lookups < maxWarningLookups {
			lookups++
			w = warningLookup{failed: s.node.queue.DelayWarningFailed(ctx, d.id), first: cmp.Or(w.first, now), last: now}
			s.warnings[e] = w
		}
		if w.failed && scan.admit(d.old) {
			scan.found = append(scan.found, d.old)
		}
	}
}

// admit reports whether the result needs an entry for old, and if so, records that it has one.
func (s *oldMailScan) admit(old alert.OldMail) bool {
	key := alert.OldMail{Application: old.Application, Host: old.Host, Reply: mailflow.ReplyCodes(old.Reply)}
	if s.seen[key] || (s.applications[key.Application] && len(s.found) >= maxOldMail) {
		return false
	}
	s.seen[key] = true
	s.applications[key.Application] = true
	return true
}

// addEveryday records a recipient that is deferred for an everyday reason.
func (s *oldMailScan) addEveryday(m *state.Message, r *state.Recipient) {
	e := oldEnvelopeOf(m, r)
	if d := s.everyday[e]; d != nil {
		d.repeated = d.repeated || d.id != m.Accepted.ID
	} else if len(s.everyday) < maxOldEnvelopes {
		s.everyday[e] = &everydayDeferral{old: describeOldMail(m, r), id: m.Accepted.ID}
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
func (n *node) eachOldRecipient(ctx context.Context, shard uint16, f func(*state.Message, *state.Recipient)) {
	_ = n.queue.View(shard, func(r state.Reader) { // a replica that has just closed has a new leader
		state.EachQueued(r, "", func(id mail.MessageID) bool {
			m, ok := state.Load(r, id)
			if !ok {
				return true
			}
			if n.queue.Time().Sub(m.At) < alert.OldMailAge {
				return false // IDs sort by time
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
func (n *node) isStuck(m *state.Message, r *state.Recipient) bool {
	switch {
	case m.Held || m.Suspended || r.Phase == state.Held || r.Error == event.ErrorNone:
		return false
	case m.Accepted.Originator() == mail.RelayApplication() || !n.queue.IsOwnMail(&m.Accepted):
		return false
	}
	return n.queue.Time().Sub(r.FirstFailed) >= alert.OldMailAge
}

// isLeftToSender reports whether a recipient has a wrong address or a full mailbox, and its sender is due a bounce.
func isLeftToSender(m *state.Message, r *state.Recipient) bool {
	class := providers.Default().Classify(providers.Source{Stage: site.StageOf(r.Error)}, r.Reply)
	everyday := (mailflow.IsEveryday(r.Reply, class) && class.Meaning != "greylisted") || mailflow.IsUnknownDomain(r.Reply)
	return everyday && !m.Accepted.Envelope.From.IsNull() && r.Notify.Wants(mail.NotifyFailure)
}
