package mailimport

import (
	"crypto/sha256"
	"slices"
	"testing"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// fail fails recipients of a message, and returns the ID of their bounce.
func (s *source) fail(id mail.MessageID, to ...uint32) mail.MessageID {
	bounce := &event.Accepted{
		ID: mail.NewMessageID(noon, 1, [5]byte{0xff, byte(s.index)}), Cause: id, Size: 1, Content: []byte("x"),
		Digest: event.Digest{Sum: sha256.Sum256([]byte("x")), Algorithm: event.SHA256}, Envelope: mail.Envelope{Recipients: recipients("sender")},
	}
	s.content[bounce.ID] = bounce.Content
	s.append(id, &event.Failed{Recipients: to, BounceLink: event.BounceLink{Retain: true}}, bounce)
	return bounce.ID
}

// kill fails recipients of a message and their bounce, which no sweep has noticed yet.
func (s *source) kill(id mail.MessageID, to ...uint32) (bounce mail.MessageID) {
	bounce = s.fail(id, to...)
	s.append(bounce, &event.Failed{Recipients: []uint32{0}})
	return bounce
}

func TestDeadLettersAreImportedForTheirFailedRecipients(t *testing.T) {
	s := newSource(t)
	list := s.accept(600_000, nil, "delivered", "list", "told")
	s.append(list, &event.Expanded{Recipient: 1, Children: []event.Child{{Recipient: recipients("member")[0]}, {Recipient: recipients("served")[0]}}})
	s.deliver(list, 0, 4)
	s.deliver(s.fail(list, 2), 0)
	s.append(list, &event.BounceCompleted{Bounce: s.kill(list, 3)})
	unswept := s.accept(100, nil)
	s.kill(unswept, 0)
	partly := s.accept(100, nil, "dead", "waiting")
	s.kill(partly, 0)
	dismissed := s.accept(100, nil)
	s.kill(dismissed, 0)
	s.append(dismissed, &event.Dismissed{By: "lena"})
	bounce := s.fail(s.accept(100, nil), 0)

	image := s.image()
	found, reported := s.scan(image)
	want := map[mail.MessageID][]string{list: {"member"}, unswept: {"to"}, partly: {"dead", "waiting"}, bounce: {"sender"}}
	if len(found) != len(want) || reported {
		t.Fatalf("found %d messages (problems: %t), want %d", len(found), reported, len(want))
	}
	run := openAll(t, image)
	for id, m := range found {
		m.merge(run.copies(id))
		a := m.accepted
		a.Parts, a.Size, a.Content = 0, 1, []byte("x")
		var rows state.MemoryRows
		g := event.Group{ID: id, At: noon, Events: slices.Concat([]event.Event{&a}, m.changes, m.hold)}
		if r := state.Apply(&rows, &rows, 1, 1, event.Entry{Term: 1, Groups: []event.Group{g}})[0]; r != state.Applied {
			t.Fatalf("the events that import %s are rejected: %v", id, r)
		}
		got, _ := state.Load(&rows, id)
		var queued []string
		for _, r := range got.Recipients {
			if r.Phase.IsQueued() {
				queued = append(queued, r.Address.Local)
			}
		}
		if !slices.Equal(queued, want[id]) || got.Held != (id == list || id == unswept) {
			t.Errorf("%s is queued for %v (held: %t), want %v", id, queued, got.Held, want[id])
		}
	}
	for _, m := range run.importFirst(t).Imported {
		if m.DeadLetter == (m.ID == bounce) {
			t.Errorf("%s is reported with DeadLetter = %t", m.ID, m.DeadLetter)
		}
	}
}

func TestOtherCopiesDropADeadLetterOnlyIfItWasDismissed(t *testing.T) {
	s := newSource(t)
	id := s.accept(100, nil)
	queued := s.image()
	bounce := s.fail(id, 0)
	bouncing := s.image()
	s.append(bounce, &event.Failed{Recipients: []uint32{0}})
	dead := s.image()
	s.append(id, &event.Dismissed{By: "lena"})
	for name, c := range map[string]struct {
		images   []string
		imported bool
	}{
		"older copies":        {[]string{dead, bouncing, queued}, true},
		"found in the oldest": {[]string{queued, dead}, true},
		"bounce still queued": {[]string{queued, bouncing}, false},
		"dismissed":           {[]string{dead, s.image()}, false},
	} {
		r := openAll(t, c.images...).importFirst(t)
		if got := slices.ContainsFunc(r.Imported, func(m ImportedMessage) bool { return m.ID == id }); got != c.imported {
			t.Errorf("%s: imported = %t, want %t", name, got, c.imported)
		}
	}
}
