package delivery

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/internal/testenv"
	"quorumta/queue/intake"
)

// With a one-minute retry interval, a message is tried once a minute, whichever command the host defers and
// whatever other mail it has. A host that refuses connections gets one attempt a minute.
func TestShortIntervalsAreKept(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	for _, verb := range []string{"RCPT", "MAIL", "DATA", "connection"} {
		for _, crowd := range []int{0, 20} {
			t.Run(verb, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					h := open(t, func(o *Options) { o.Rules.Retry = every(t, time.Minute, 24*time.Hour) })
					a := h.remote("a.example")
					if verb == "connection" {
						a.change(func(r *remote) { r.refuse = true })
					} else {
						a.change(func(r *remote) { r.reply = always(verb, "451 4.7.1 later") })
					}
					id := h.submit(nil, "x@a.example")
					for range crowd {
						time.Sleep(7 * time.Second)
						h.submit(func(s *intake.Submission) { s.Envelope.From = address("other@us.example") }, "y@a.example")
					}
					time.Sleep(30*time.Minute - time.Duration(crowd)*7*time.Second)
					tries := strings.Count(h.history(id), "deferred")
					if verb == "connection" { // one attempt serves all waiting messages
						a.change(func(r *remote) { tries = r.refused })
					}
					if tries < 29 || tries > 31+crowd {
						t.Errorf("%d attempts in 30 minutes with %d other messages, want about 30; history: %s", tries, crowd, h.history(id))
					}
				})
			})
		}
	}
}
