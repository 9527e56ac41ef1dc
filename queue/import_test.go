package queue

import (
	"crypto/sha256"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
)

// importMessage imports a message and returns its ID in the queue. It checks that a repetition would skip it.
func (h *testQueue) importMessage(t *testing.T, original mail.MessageID, hold event.Held) mail.MessageID {
	t.Helper()
	id, err := h.ImportID(t.Context(), original)
	if err != nil || id == "" {
		t.Fatalf("ImportID(%s) = %q, %v, want an ID", original, id, err)
	}
	text := []byte("x\r\n")
	a := &event.Accepted{
		ID: id, Envelope: submission("a@b.example").Envelope, Content: text, Size: int64(len(text)),
		Digest: event.Digest{Sum: sha256.Sum256(text), Algorithm: event.SHA256},
	}
	for range 2 {
		if err := h.Import(t.Context(), a, nil, hold); err != nil {
			t.Fatal(err)
		}
	}
	if again, err := h.ImportID(t.Context(), original); err != nil || again != "" {
		t.Fatalf("ImportID(%s) after the import = %q, %v, want none", original, again, err)
	}
	return id
}

func TestImportedMailWaitsLikeRestoredMail(t *testing.T) {
	h, o, _ := restored(t, Options{}, 1)
	newID := func(n byte) mail.MessageID { return mail.NewMessageID(time.Now(), 1, [5]byte{n}) }
	plain, held := h.importMessage(t, newID(1), event.Held{}), h.importMessage(t, newID(2), event.Held{By: "lena"})
	heldLater, released := h.importMessage(t, newID(3), event.Held{}), h.importMessage(t, newID(4), event.Held{By: "lena"})
	for id, act := range map[mail.MessageID]Action{heldLater: ActionHold, released: ActionRelease} {
		if err := h.ApplyAction(t.Context(), act, id, "lena", ""); err != nil {
			t.Fatal(err)
		}
	}
	expect := func(suspended bool, restored uint64) {
		t.Helper()
		for id, holder := range map[mail.MessageID]string{plain: "", held: "lena", heldLater: "lena", released: ""} {
			if m, _, err := h.Show(t.Context(), id); err != nil || m.Suspended != suspended || m.HeldBy != holder || m.Held != (holder != "") {
				t.Errorf("Show(%s) = %+v, %v, want suspended %v and held by %q", id, m, err, suspended, holder)
			}
		}
		if n, err := h.Count(t.Context()); err != nil || n.Restored != restored {
			t.Errorf("Count() = %+v, %v, want %d restored", n, err, restored)
		}
	}
	expect(true, 5)
	if _, err := o.Claim(t.Context(), plain, []uint32{0}); err == nil {
		t.Error("an imported message was claimed before it was resumed")
	}
	if err := h.Resume(t.Context(), "op"); err != nil {
		t.Fatal(err)
	}
	expect(false, 0)
	waitDue(t, o, 3)
}

func TestImportGetsAnotherIDIfItCannotKeepItsOwn(t *testing.T) {
	h := open(t, 1, Options{})
	o := h.awaitLeader()
	abandoned := mail.NewMessageID(time.Now(), 1, [5]byte{1})
	if v := o.ProposeOne(t.Context(), event.Group{ID: abandoned, Events: []event.Event{&event.Abandoned{}}}); !v.Result.OK() {
		t.Fatal(v)
	}
	for _, original := range []mail.MessageID{abandoned, mail.NewMessageID(time.Now(), 9, [5]byte{2})} {
		id := h.importMessage(t, original, event.Held{})
		if id == original || id.Shard() != 1 {
			t.Errorf("%s was imported as %s, want a new ID on shard 1", original, id)
		}
		if err := h.ApplyAction(t.Context(), ActionRemove, id, "op", ""); err != nil {
			t.Fatal(err)
		}
		if again, err := h.ImportID(t.Context(), original); err != nil || again != "" {
			t.Errorf("ImportID(%s) after a removal = %q, %v, want none", original, again, err)
		}
	}
}
