package node

import (
	"context"

	"quorumta/delivery/site"
	"quorumta/internal/admin/alert"
	"quorumta/internal/mailflow"
	"quorumta/internal/policy/providers"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// maxOldMail limits the result of listOldMail, apart from one entry for each application.
const maxOldMail = 200

// listOldMail implements alert.Options.OldMail.
func (n *node) listOldMail(ctx context.Context) (found []alert.OldMail) {
	seen := map[alert.OldMail]bool{}
	applications := map[string]bool{}
	n.eachOldMessage(ctx, func(m *state.Message) {
		for i := range m.Recipients {
			r := &m.Recipients[i]
			var old alert.OldMail
			if n.isStuck(m, r) {
				old = alert.OldMail{Application: m.Accepted.Owner().String(), Host: r.Host, Reply: mailflow.ReplyCodes(r.Reply.String())}
			}
			if !r.Phase.IsQueued() || seen[old] || (applications[old.Application] && len(found) >= maxOldMail) {
				continue
			}
			seen[old] = true
			applications[old.Application] = true
			reply := mailflow.WithoutSubject(r.Reply, m.Accepted.Subject)
			old.Reply = reply.Text
			if reply.Code != 0 {
				old.Reply = reply.String()
			}
			old.Since = m.At
			found = append(found, old)
		}
	})
	return found
}

// eachOldMessage calls f for the messages older than alert.OldMailAge in the shards that this node leads.
func (n *node) eachOldMessage(ctx context.Context, f func(*state.Message)) {
	for _, shard := range n.queue.Hosted() {
		if n.cluster.Leader(shard) != n.file.Node {
			continue
		}
		_ = n.queue.View(shard, func(r state.Reader) { // a replica that has just closed has a new leader
			state.EachQueued(r, "", func(id mail.MessageID) bool {
				m, ok := state.Load(r, id)
				if !ok {
					return true
				}
				if n.queue.Time().Sub(m.At) < alert.OldMailAge {
					return false // IDs sort by time
				}
				f(m)
				return ctx.Err() == nil
			})
		})
	}
}

// isStuck reports whether a recipient of one of our clients has been deferred for alert.OldMailAge. A wrong address or
// a full mailbox is left to the sender, unless the sender gets no bounce.
func (n *node) isStuck(m *state.Message, r *state.Recipient) bool {
	switch {
	case m.Held || m.Suspended || r.Phase == state.Held || r.Error == event.ErrorNone:
		return false
	case m.Accepted.Originator() == mail.RelayApplication() || !n.queue.IsOwnMail(&m.Accepted):
		return false
	case n.queue.Time().Sub(r.FirstFailed) < alert.OldMailAge:
		return false
	}
	class := providers.Default().Classify(providers.Source{Stage: site.StageOf(r.Error)}, r.Reply)
	everyday := (mailflow.IsEveryday(r.Reply, class) && class.Meaning != "greylisted") || mailflow.IsUnknownDomain(r.Reply)
	return !everyday || m.Accepted.Envelope.From.IsNull() || !r.Notify.Wants(mail.NotifyFailure)
}
