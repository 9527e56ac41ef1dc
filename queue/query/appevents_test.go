package query

import (
	"errors"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// missingShard adds a second shard of which no node has a replica.
type missingShard struct{ replica }

func (f missingShard) Shards() []uint16 { return []uint16{1, 2} }

func (f missingShard) View(shard uint16, see func(state.Reader)) error {
	if shard == 2 {
		return errNone
	}
	return f.replica.View(shard, see)
}

func (f missingShard) ViewCached(shard uint16, see func(state.Reader)) error {
	return f.View(shard, see)
}

// A client that starts at LatestApplicationCursors gets only later events.
func TestToldEndSkipsExistingEvents(t *testing.T) {
	inBubble(t, func(t *testing.T, n *nodes) {
		send := func(k byte) mail.MessageID {
			id := mail.NewMessageID(time.Now(), 1, [5]byte{k})
			n.apply(id, &event.Accepted{
				ID: id, Envelope: mail.Envelope{Recipients: []mail.Recipient{{}}}, Size: 1, Content: []byte("x"),
				Application: event.Application{Name: "shop", KeyRetention: time.Hour}, DedupKey: event.DedupKey{k},
			})
			return id
		}
		send(1)
		at, err := n.b.LatestApplicationCursors(t.Context(), "shop")
		if reported, lost := n.b.ApplicationEvents(t.Context(), "shop", at, time.Time{}, 10); err != nil || lost != nil || len(reported) != 0 {
			t.Errorf("ApplicationEvents() after %+v = %+v; errors %v, %v; want no events", at, reported, err, lost)
		}
		time.Sleep(48 * time.Hour)
		if next, err := n.b.ApplicationEvents(t.Context(), "shop", at, time.Time{}, 10); err != nil || len(next) != 0 {
			t.Errorf("ApplicationEvents() two days later = %+v, %v, want no events", next, err)
		}
		id := send(2)
		if next, err := n.b.ApplicationEvents(t.Context(), "shop", at, time.Time{}, 10); err != nil || len(next) != 1 || next[0].Event().ID != id {
			t.Errorf("ApplicationEvents() = %+v, %v, want only the new message", next, err)
		}
		r := missingShard{replica{nodes: n, name: "n1"}}
		more := New(Options{Node: "n1", Members: r, Leaders: r, Replicas: r, Now: time.Now, Spawn: n.spawn})
		if at, err := more.LatestApplicationCursors(t.Context(), "shop"); !errors.Is(err, errNone) {
			t.Errorf("LatestApplicationCursors() with an unreachable shard = %+v, %v, want errNone", at, err)
		}
	})
}
