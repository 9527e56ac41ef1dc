package state

import (
	"slices"

	"quorumta/mail"
	"quorumta/queue/event/codec"
	"quorumta/queue/state/keys"
	"quorumta/queue/state/roster"
)

// Free is what a claim has to know of a message.
type Free struct {
	// Attempts counts the Claimed.
	Attempts uint32
	// More: there are other pending recipients.
	More bool
}

// ToClaim reports whether recipients of a message may be claimed: all are pending,
// and it is neither held nor suspended. It reads the rows of those alone, for a
// mailing has very many.
func ToClaim(r Reader, id mail.MessageID, recipients []uint32) (Free, bool) {
	st, s, ok := few(r, id)
	if !ok || st.held || len(recipients) == 0 || s.suspends(st.free) {
		return Free{}, false
	}
	for _, n := range recipients {
		if p, ok := st.roster.At(n); !ok || p.Phase != Pending {
			return Free{}, false
		}
	}
	all := st.roster.Summarize()
	return Free{Attempts: st.attempts, More: int(all.Open-all.Flying-all.Held) > len(recipients)}, true
}

// Same reports whether a message that was read earlier still says of some of its
// recipients what is to be known to try them. It reads the rows of those alone.
func Same(r Reader, m *Message, recipients []uint32) bool {
	st, s, ok := few(r, m.Accepted.ID)
	if !ok || !st.waits(m.Held) || !slices.Equal(st.hosts, m.Hosts) || s.suspends(st.free) != m.Suspended {
		return false
	}
	timeline := TimelineOf(r)
	for _, n := range recipients {
		p, ok := st.roster.At(n)
		if !ok || int(n) >= len(m.Recipients) {
			return false
		}
		old := &m.Recipients[n]
		if p.Phase != old.Phase || p.Attempt != old.Attempt || p.Tries != old.Tries || p.Doubts != old.Doubts || p.Warned != old.Warned ||
			!timeline.recipientDue(p.Due, &m.Accepted).Equal(old.Due) {
			return false
		}
	}
	return true
}

// Goes reports whether a message that was read earlier still goes out as it was to then: it is open,
// and nobody has held or rerouted it since. It reads no recipients.
func Goes(r Reader, m *Message) bool {
	st, s, ok := few(r, m.Accepted.ID)
	return ok && !st.held && !s.suspends(st.free) && slices.Equal(st.hosts, m.Hosts)
}

// PhaseOf is where a recipient of an open message is.
func PhaseOf(r Reader, id mail.MessageID, n uint32) (Phase, bool) {
	st, _, ok := few(r, id)
	if !ok {
		return 0, false
	}
	p, ok := st.roster.At(n)
	if !ok {
		return 0, false
	}
	return p.Phase, true
}

// few is the status of a message, which reads the rows of recipients when they are
// asked for, and what is said of the whole shard.
func few(r Reader, id mail.MessageID) (*status, *shard, bool) {
	key := keys.IDKey(keys.Status, id)
	rows := recall(r, key, keys.ShardKey())
	if rows[0] == nil {
		return nil, nil, false
	}
	st := parse(key, rows[0], describeStatus)
	if _, ok := r.(Recaller); ok && st.roster.Chunked() { // its other rows must be of the same moment
		return few(struct{ Reader }{r}, id)
	}
	st.roster.Of(id, roster.Source{Rows: r, In: new(codec.Fields)})
	s := parse(keys.ShardKey(), rows[1], describeShard)
	return &st, &s, true
}
