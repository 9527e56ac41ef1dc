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
	"quorumta/queue/state"
)

// TestOneReportAMoment: whoever is named as the sender of a message gets one report
// on recipients that end within a short time, however many servers they are at and
// however they end, and a later one of what ends later.
func TestOneReportAMoment(t *testing.T) {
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
		h.submit(func(s *queue.Submission) {
			for i := range s.Envelope.Recipients {
				s.Envelope.Recipients[i].Notify = mail.NotifySuccess | mail.NotifyFailure
			}
		}, to...)
		h.waitEmpty()
		letters := sender.got()
		if len(letters) != 2 {
			t.Fatalf("%d reports", len(letters))
		}
		first, last := letters[0].content, letters[1].content
		for _, rcpt := range to {
			if got, want := strings.Count(first, "Final-Recipient: rfc822; "+rcpt+"\r\n"), 1; rcpt != "x@d8.example" && got != want {
				t.Errorf("%s stands in the report %d times", rcpt, got)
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
			t.Errorf("what ended later is reported by\n%s", last)
		}
	})
}

// TestReportWaitsForNobody: a report goes at once where no other recipient is being
// tried.
func TestReportWaitsForNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		sender := h.remote("sender.example")
		h.remote("a.example").reply = always("RCPT", "450 4.2.0 later")
		h.remote("b.example").reply = always("RCPT", "550 5.1.1 nobody")
		began := time.Now()
		h.submit(nil, "1@a.example", "2@b.example")
		h.waitFor("the report", func() bool { return len(sender.got()) > 0 })
		if took := time.Since(began); took > 3*time.Second {
			t.Errorf("the report took %v", took)
		}
	})
}

// Where the oldest report has ended before it is put together with others, the joint one is not on
// record: the others stay.
func TestReportsStayWithoutAJointOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		h.remote("slow.example").reply = func(line string) string { // the reports wait for it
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
			page, err := h.List(t.Context(), queue.Selection{}, "", 10)
			if err != nil {
				t.Fatal(err)
			}
			reports = slices.DeleteFunc(page.Messages, func(m *state.Message) bool { return m.Accepted.Cause != cause })
			return len(reports) == 2
		})
		// It ends after its text was read, while the joint report is being written.
		h.delivery.rules.Load().DSN.Now = sync.OnceValue(func() time.Time {
			if err := h.Operate(t.Context(), queue.ActRemove, reports[0].Accepted.ID, "op", "test"); err != nil {
				t.Error(err)
			}
			return time.Now()
		})
		h.delivery.mergeDSNs(t.Context(), h.delivery.leaders.all()[0], reports)
		if _, open := h.delivery.leaders.all()[0].Message(reports[1].Accepted.ID); !open {
			t.Error("a report is gone, and is part of no other")
		}
	})
}
