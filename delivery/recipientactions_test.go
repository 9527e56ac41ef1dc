package delivery

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/query"
	"quorumta/queue/summary"
)

// changeDomain applies a change to the recipients of a message that are in a domain, or to all if that is "".
func (h *testNode) changeDomain(c queue.Change, id mail.MessageID, domain string) {
	h.t.Helper()
	c.By = "op"
	if e, err := h.ChangeOne(h.t.Context(), c, id, query.Selection{Domain: domain}); err != nil || e.SkipReason != "" {
		h.t.Fatalf("ChangeOne(%s) = %+v, %v", c.Action, e, err)
	}
}

// firstRecipient returns the state of the first recipient of a message.
func (h *testNode) firstRecipient(id mail.MessageID) *summary.Recipient {
	h.t.Helper()
	m, history, err := h.Show(h.t.Context(), id)
	if err != nil {
		h.t.Fatal(err)
	}
	return &summary.At(history, m, time.Now()).Recipients[0]
}

func TestRemovalDuringData(t *testing.T) {
	for _, c := range []struct{ name, stalled, reply, domain, want string }{
		{"accepted after the dot", ".", "", "", "delivered"},
		{"accepted after the dot, with another recipient left", ".", "", "slow.example", "delivered"},
		{"rejected after the dot", ".", "550 5.7.1 no", "", "removed"},
		{"before the dot", "DATA", "", "", "removed"},
		{"before the dot, with another recipient left", "DATA", "", "slow.example", "removed"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := open(t, nil)
				slow := h.remote("slow.example")
				h.remote("away.example").reply = always("RCPT", "450 4.2.0 not now")
				slow.reply = func(line string) string {
					if line != c.stalled {
						return ""
					}
					time.Sleep(25 * time.Second) // of virtual time
					return c.reply
				}
				id := h.submit(nil, "1@slow.example", "2@away.example")
				time.Sleep(10 * time.Second)
				h.changeDomain(queue.Change{Action: queue.ActionRemove}, id, c.domain)
				if r := h.firstRecipient(id); r.State != "removed" || !r.MayBeDelivered() {
					t.Errorf("during the attempt, the recipient is %+v, want it removed with an unknown outcome", r)
				}
				time.Sleep(30 * time.Second)
				if r := h.firstRecipient(id); string(r.State) != c.want || r.MayBeDelivered() {
					t.Errorf("the recipient is %+v, want it %s; history: %s", r, c.want, h.history(id))
				}
				if c.stalled == "DATA" && len(slow.got()) > 0 {
					t.Error("the message was sent after its removal")
				}
			})
		})
	}
}

// The recipients share an attempt, which the hold of one of them must stop for that one alone.
func TestHoldOfOneRecipientDuringData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		slow := h.remote("slow.example")
		slow.reply = func(line string) string {
			if line == "DATA" {
				time.Sleep(20 * time.Second) // of virtual time
			}
			return ""
		}
		id := h.submit(nil, "1@slow.example", "2@slow.example")
		time.Sleep(10 * time.Second)
		if err := h.Hold(t.Context(), id, []uint32{0}, "op", ""); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Minute)
		if story := h.history(id); h.firstRecipient(id).State != "held" || !strings.HasSuffix(story, "delivered[1]") {
			t.Fatalf("history = %q, want only the second recipient delivered", story)
		}
		h.changeDomain(queue.Change{Action: queue.ActionRelease}, id, "")
		h.waitEmpty()
	})
}

func TestBounceAndRerouteOfSingleRecipients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		standby, sender := h.remote("standby.example"), h.remote("sender.example")
		for _, domain := range []string{"gone.example", "moved.example", "busy.example"} {
			h.remote(domain).reply = always("RCPT", "450 4.2.0 not now")
		}
		id := h.submit(nil, "1@gone.example", "2@moved.example", "3@busy.example")
		time.Sleep(10 * time.Second) // of virtual time
		if err := h.delivery.Bounce(t.Context(), id, []uint32{0}, "op", "gone"); err != nil {
			t.Fatal(err)
		}
		h.changeDomain(queue.Change{Action: queue.ActionReroute, Hosts: []string{"standby.example"}}, id, "moved.example")
		h.changeDomain(queue.Change{Action: queue.ActionRetry}, id, "")
		h.waitFor("the bounce and the delivery", func() bool { return len(sender.got()) == 1 && len(standby.got()) == 1 })
		time.Sleep(10 * time.Second)
		if text := sender.got()[0].content; !strings.Contains(text, "1@gone.example") || strings.Contains(text, "3@busy.example") {
			t.Errorf("want a bounce for only 1@gone.example, got:\n%s", text)
		}
		m, err := h.QueuedMessage(t.Context(), id)
		if err != nil || m.Held || len(m.QueuedAmong(nil)) != 1 || m.Recipients[2].Tries != 2 {
			t.Errorf("Queued() = %+v, %v, want the third recipient retried at its own host; history: %s", m, err, h.history(id))
		}
	})
}
