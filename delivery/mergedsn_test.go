package delivery

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/intake"
	"quorumta/queue/query"
	"quorumta/queue/state"
)

// Recipients that complete within a short time share one DSN, whatever their servers and outcomes. Later ones
// get a separate DSN.
func TestSimultaneousOutcomesShareOneDSN(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		sender := h.remote("sender.example")
		var to []string
		for i := range 30 {
			domain := fmt.Sprintf("d%d.example", i)
			to = append(to, "x@"+domain)
			h.remote(domain).reply = func(line string) string {
				if line == "." {
					time.Sleep(time.Duration(i) * 100 * time.Millisecond)
				}
				return ""
			}
		}
		h.remote("d7.example").reply = always("RCPT", "550 5.1.1 nobody of that name")
		h.remote("d8.example").reply = once("MAIL", "450 4.2.0 later")
		h.submit(func(s *intake.Submission) {
			for i := range s.Envelope.Recipients {
				s.Envelope.Recipients[i].Notify = mail.NotifySuccess | mail.NotifyFailure
			}
		}, to...)
		h.waitEmpty()
		messages := sender.got()
		if len(messages) != 2 {
			t.Fatalf("the sender received %d DSNs, want 2", len(messages))
		}
		first, last := messages[0].content, messages[1].content
		for _, rcpt := range to {
			if got, want := strings.Count(first, "Final-Recipient: rfc822; "+rcpt+"\r\n"), 1; rcpt != "x@d8.example" && got != want {
				t.Errorf("%s appears %d times in the DSN, want once", rcpt, got)
			}
		}
		for _, want := range []string{
			"Subject: Your message could not be delivered\r\n", "d7.example said: 550 5.1.1 nobody of that name", "Action: failed\r\nStatus: 5.1.1",
			"The message was delivered or relayed to these recipients:", "Action: relayed\r\n", "Subject: test\r\n",
		} {
			if !strings.Contains(first, want) {
				t.Errorf("%q is missing in\n%s", want, first)
			}
		}
		if !strings.Contains(last, "x@d8.example") || strings.Contains(last, "x@d9.example") {
			t.Errorf("want the second DSN to cover only x@d8.example:\n%s", last)
		}
	})
}

// A DSN is sent at once if no other recipient is in progress.
func TestDSNIsImmediateWithoutDeliveriesInProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		sender := h.remote("sender.example")
		h.remote("a.example").reply = always("RCPT", "450 4.2.0 later")
		h.remote("b.example").reply = always("RCPT", "550 5.1.1 nobody")
		start := time.Now()
		h.submit(nil, "1@a.example", "2@b.example")
		h.waitFor("the report", func() bool { return len(sender.got()) > 0 })
		if elapsed := time.Since(start); elapsed > 3*time.Second {
			t.Errorf("the DSN took %v, want at most 3s", elapsed)
		}
	})
}

// If the oldest DSN completes before the merge commits, the merged DSN is not recorded and the others stay
// queued.
func TestReportsStayWithoutAJointOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		h.remote("slow.example").reply = func(line string) string { // the DSNs wait for this delivery
			if line == "." {
				time.Sleep(5 * time.Second)
			}
			return ""
		}
		for _, domain := range []string{"a.example", "b.example"} {
			h.remote(domain).reply = always("RCPT", "550 5.1.1 nobody")
		}
		h.remote("sender.example")
		cause := h.submit(nil, "1@a.example", "2@b.example", "3@slow.example")
		var reports []*state.Message
		h.waitFor("two reports", func() bool {
			page, err := h.List(t.Context(), query.Selection{}, "", 10)
			if err != nil {
				t.Fatal(err)
			}
			reports = slices.DeleteFunc(page.Messages, func(m *state.Message) bool { return m.Accepted.Cause != cause })
			return len(reports) == 2
		})
		// Remove the oldest DSN after it has been read, while the merged one is being built.
		h.delivery.rules.Load().DSN.Now = sync.OnceValue(func() time.Time {
			if err := h.ApplyAction(t.Context(), queue.ActionRemove, reports[0].Accepted.ID, "op", "test"); err != nil {
				t.Error(err)
			}
			return time.Now()
		})
		h.delivery.mergeDSNs(t.Context(), h.delivery.leaders.all()[0], reports)
		if _, open := h.delivery.leaders.all()[0].Message(reports[1].Accepted.ID); !open {
			t.Error("a DSN was removed without being merged into another")
		}
	})
}
