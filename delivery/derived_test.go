package delivery

import (
	netmail "net/mail"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/route"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/intake"
	"quorumta/queue/state"
)

// countAccepted returns the number of messages in the history, including generated ones.
func (h *testNode) countAccepted() (n int) {
	h.t.Helper()
	err := h.EachRecord(h.t.Context(), "", false, func(r state.Record) bool {
		if a, ok := r.Event.(*event.Accepted); ok && a.ID == r.ID {
			n++
		}
		return true
	})
	if err != nil {
		h.t.Fatal(err)
	}
	return n
}

// PROTOCOL 58: a rejected message causes one bounce and one double bounce, wherever the postmaster
// and the copies point.
func TestBounceChainsEnd(t *testing.T) {
	postmaster := alias(t, "postmaster", `"left@no.example"`)
	bcc := alias(t, "bcc", `"archive@no.example"`)
	bcc.If, bcc.Redirect.Unseen = nil, true
	for name, c := range map[string]struct {
		routers []route.Router
		copyTo  string
	}{
		"postmaster alias":          {routers: []route.Router{postmaster}},
		"copy of all mail":          {routers: []route.Router{bcc}},
		"copy_to":                   {copyTo: "copy@no.example"},
		"copy_to is the postmaster": {routers: []route.Router{postmaster, alias(t, "copy", `"postmaster@no.example"`)}, copyTo: "copy@no.example"},
		"list that owns itself":     {routers: []route.Router{postmaster, errorsTo(t, alias(t, "x", `"member@no.example"`), `"x@no.example"`)}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := open(t, nil)
				h.remote("no.example").reply = func(line string) string {
					if !strings.HasPrefix(line, "RCPT") {
						return ""
					}
					time.Sleep(time.Second) // so that a loop lets virtual time pass
					return "550 5.1.1 unknown"
				}
				h.rules(func(r *Rules) {
					r.DSN.DoubleBounces, r.DSN.Postmaster = true, address("postmaster@no.example")
					if c.copyTo != "" {
						r.DSN.BounceCopyTo = address(c.copyTo)
					}
					r.Router = table(t, h.testNet, append(c.routers, internet())...)
				})
				h.submit(func(s *intake.Submission) { s.Envelope.From = address("ann@no.example") }, "x@no.example")
				time.Sleep(time.Minute)
				early := h.countAccepted()
				time.Sleep(time.Minute)
				// Recipients of the bounce that fail separately cause one double bounce each, plus a merged
				// one.
				if n := h.countAccepted(); n != early || n < 3 || n > 5 {
					t.Errorf("%d messages after one minute and %d after two, want the same number, from 3 to 5", early, n)
				}
			})
		})
	}
}

// A DSN that left with a rewritten sender and is handed back causes a double bounce, which keeps the null sender.
func TestReinjectedBounceWithSender(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		h.remote("no.example").reply = always("RCPT", "550 5.1.1 unknown")
		filter, sender, id := h.remote("filter.example"), address("relay@filter.example"), "<1@app.example>"
		for i, wantDouble := range []bool{false, true} {
			h.submit(func(s *intake.Submission) { s.Envelope.From, s.HeaderID = sender, id }, "x@no.example")
			h.waitEmpty()
			if len(filter.got()) != i+1 {
				t.Fatalf("the filter received %d messages, want %d", len(filter.got()), i+1)
			}
			m, err := netmail.ReadMessage(strings.NewReader(filter.got()[i].content))
			if err != nil {
				t.Fatal(err)
			}
			if id = m.Header.Get("Message-ID"); strings.HasPrefix(id, "<double-bounce.") != wantDouble {
				t.Errorf("DSN %d has the Message-ID %s, want double bounce = %t", i, id, wantDouble)
			}
		}
	})
}

// A double bounce that a content filter hands back is still recognized.
func TestReinjectedDoubleBounce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		h.remote("no.example").reply = always("RCPT", "550 5.1.1 unknown")
		filter := h.remote("filter.example")
		h.rules(func(r *Rules) { r.DSN.DoubleBounces, r.DSN.Postmaster = true, address("postmaster@filter.example") })
		h.submit(func(s *intake.Submission) { s.Envelope.From = mail.Address{} }, "x@no.example")
		h.waitEmpty()
		if len(filter.got()) != 1 {
			t.Fatalf("the postmaster received %d messages, want 1", len(filter.got()))
		}
		content := filter.got()[0].content
		m, err := netmail.ReadMessage(strings.NewReader(content))
		if err != nil {
			t.Fatal(err)
		}
		h.submitContent(content, func(s *intake.Submission) {
			s.Envelope.From, s.HeaderID = mail.Address{}, m.Header.Get("Message-ID")
		}, "left@no.example")
		h.waitEmpty()
		if n := len(filter.got()); n != 1 {
			t.Errorf("the postmaster received %d messages, want 1", n)
		}
	})
}
