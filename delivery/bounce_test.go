package delivery

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/queue"
	"quorumta/queue/leader"
)

// A message cannot be bounced while a delivery is in progress. Afterward the bounce covers only the
// undelivered recipients.
func TestBounceIsRefusedDuringDelivery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		slow, down, sender := h.remote("slow.example"), h.remote("away.example"), h.remote("sender.example")
		var hangs atomic.Bool
		hangs.Store(true)
		slow.reply = func(line string) string {
			for line == "." && hangs.Load() {
				time.Sleep(time.Second) // of virtual time
			}
			return ""
		}
		down.reply = always("RCPT", "450 4.2.0 not now")
		id := h.submit(nil, "1@slow.example", "2@away.example")
		time.Sleep(10 * time.Second) // virtual time; one recipient is in progress and the other deferred
		if err := h.delivery.Bounce(t.Context(), id, nil, "op", "stuck"); !errors.Is(err, queue.ErrRefused) ||
			!strings.Contains(err.Error(), "delivery in progress") {
			t.Fatalf("Bounce() during delivery: error = %v, want ErrRefused", err)
		}
		hangs.Store(false)
		time.Sleep(5 * time.Second) // of virtual time
		if err := h.delivery.Bounce(t.Context(), id, nil, "op", "stuck"); err != nil {
			t.Fatal(err)
		}
		h.waitFor("the report", func() bool { return len(sender.got()) == 1 })
		if text := sender.got()[0].content; strings.Contains(text, "1@slow.example") || !strings.Contains(text, "2@away.example") {
			t.Errorf("want a bounce for only 2@away.example, got:\n%s", text)
		}
		if story := h.history(id); !strings.HasSuffix(story, "held delivered[0] bounced") {
			t.Errorf("history = %q, want it to end with held, delivered and bounced", story)
		}
		h.waitEmpty()
		if err := h.delivery.Bounce(t.Context(), id, nil, "op", ""); !errors.Is(err, leader.ErrNotFound) {
			t.Errorf("Bounce() of a completed message: error = %v, want ErrNotFound", err)
		}
	})
}

func TestBounceDoesNotQuoteAHostThatSaidNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		h.remote("small.example").ehlo = []string{"SIZE 10"}
		back := h.remote("sender.example")
		h.submit(nil, "1@small.example")
		h.waitEmpty()
		if got := back.got(); len(got) != 1 || !strings.Contains(got[0].content, "552 5.3.4") || strings.Contains(got[0].content, "said:") {
			t.Errorf("the sender got %v, want a bounce that does not attribute the reply to the host", got)
		}
	})
}
