package delivery

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/queue"
)

// TestWhatIsBeingSentIsNotReturned: nobody is told that a message failed while a host
// may be taking it; it is returned once that is over, to those alone who have not
// got it, and not at all when all of them have.
func TestWhatIsBeingSentIsNotReturned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		slow, away, sender := h.remote("slow.example"), h.remote("away.example"), h.remote("sender.example")
		var hangs atomic.Bool
		hangs.Store(true)
		slow.reply = func(line string) string {
			for line == "." && hangs.Load() {
				time.Sleep(time.Second) // of virtual time
			}
			return ""
		}
		away.reply = always("RCPT", "450 4.2.0 not now")
		id := h.submit(nil, "1@slow.example", "2@away.example")
		time.Sleep(10 * time.Second) // of virtual time: one is being sent, the other waits
		if err := h.delivery.Bounce(t.Context(), id, "op", "stuck"); !errors.Is(err, queue.ErrRefused) || !strings.Contains(err.Error(), "delivery in progress") {
			t.Fatalf("while it is being sent: %v", err)
		}
		hangs.Store(false)
		time.Sleep(5 * time.Second) // of virtual time
		if err := h.delivery.Bounce(t.Context(), id, "op", "stuck"); err != nil {
			t.Fatal(err)
		}
		h.waitFor("the report", func() bool { return len(sender.got()) == 1 })
		if text := sender.got()[0].content; strings.Contains(text, "1@slow.example") || !strings.Contains(text, "2@away.example") {
			t.Error(text)
		}
		if story := h.story(id); !strings.HasSuffix(story, "held delivered[0] bounced") {
			t.Error(story)
		}
		h.waitEmpty()
		if err := h.delivery.Bounce(t.Context(), id, "op", ""); !errors.Is(err, queue.ErrNotFound) {
			t.Errorf("what has ended: %v", err)
		}
	})
}
