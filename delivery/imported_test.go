package delivery

import (
	"crypto/sha256"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
)

// An imported message is not routed until it is released, so a router cannot bounce it before it has been reviewed.
func TestImportedMessageIsNotRouted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		h.waitFor("a leader", func() bool { return len(h.delivery.leaders.all()) == 1 })
		content := []byte("Subject: x\r\n\r\n")
		a := &event.Accepted{
			ID: mail.NewMessageID(h.now(), 1, [5]byte{1}), Content: content, Size: int64(len(content)), Digest: event.Digest{Sum: sha256.Sum256(content)},
			Envelope: mail.Envelope{From: address("a@us.example"), Recipients: []mail.Recipient{{Address: address("b@missing.example")}}},
		}
		if err := h.Import(t.Context(), a, nil, event.Held{}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if history := h.history(a.ID); history != "accepted held" {
			t.Errorf("history = %q, want only the import", history)
		}
	})
}
