package delivery

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"quorumta/delivery/site"
	"quorumta/queue/intake"
)

// lastFailure returns what the smarthost's status says about its last failure.
func (h *smarthost) lastFailure() site.Undelivered {
	return h.delivery.sites.All()[0].Status().Outcomes.Replies[0]
}

func TestRepairedAllowListEndsTheFaultWithoutMail(t *testing.T) {
	inReplicas(t, func(t *testing.T, c *replicas) {
		c.useSmarthost()
		hop := c.leader.remote("hop.example")
		hop.reply = always("RCPT", relayDenied)
		for i := range 10 {
			c.leader.submit(nil, fmt.Sprintf("a@d%d.example", i))
		}
		time.Sleep(4 * time.Minute)
		d := c.leader.delivery
		if faults := d.nodeFaults(); len(faults) != 1 {
			t.Fatalf("faults = %+v, want one", faults)
		}
		hop.change(func(r *remote) { r.reply = always("RCPT", "") })
		c.within(70*time.Second, "the fault ends", func() bool { return len(d.nodeFaults())+len(d.failingSites()) == 0 })
		expectReceived(t, c, "hop.example", [3]int{0, 10, 0})
	})
}

func TestRetryDoesNotEndThrottling(t *testing.T) {
	withSmarthost(t, "quota", func(t *testing.T, h *smarthost) {
		h.set(rejecting("MAIL", "", "454 4.7.0 Throttling failure: Daily message quota exceeded"))
		h.send(5, "app", "u#@else.example")
		time.Sleep(30 * time.Second)
		h.delivery.Retry(map[string]bool{"hop.example": true})
		h.send(1, "app", "v@else.example")
		if failing := h.delivery.failingSites(); len(failing) != 1 || failing[0].Duration < 30*time.Second {
			t.Errorf("failing: %+v", failing)
		}
	})
}

func TestOrdinaryFailuresAreMarked(t *testing.T) {
	for _, x := range []struct {
		reply    string
		messages int
		ordinary bool
	}{
		{userUnknown, 12, true}, {"452 4.2.2 Mailbox is full", 3, true}, {"450 4.7.1 Greylisted, try again later", 3, true},
		{"452 4.2.2 Mailbox is full", 12, false}, {"451 4.3.0 Our database is down", 3, false},
	} {
		withSmarthost(t, x.reply, func(t *testing.T, h *smarthost) {
			h.set(rejecting("RCPT", "else.example", x.reply))
			h.send(x.messages, "app", "u#@else.example")
			if got := h.lastFailure(); got.Ordinary != x.ordinary {
				t.Errorf("last failure = %+v, want ordinary: %t", got, x.ordinary)
			}
		})
	}
}

func TestSummaryOfAReplyHasNoSubject(t *testing.T) {
	for _, subject := range []string{"Merger with Acme", "=?utf-8?b?TWVyZ2VyIHdpdGggQWNtZQ==?=", ""} {
		withSmarthost(t, subject, func(t *testing.T, h *smarthost) {
			h.set(rejecting(".", "", `451 4.3.0 Scanner crashed on "MERGER with Acm..."`))
			h.submit(func(s *intake.Submission) { s.Subject = subject }, "u@else.example")
			time.Sleep(time.Second)
			got := h.lastFailure().Summary
			if strings.Contains(got, "MERGER") || strings.Contains(got, "Acm") || strings.HasPrefix(got, "451 4.3.0 Scanner") != (subject != "") {
				t.Errorf("summary = %q", got)
			}
		})
	}
}
