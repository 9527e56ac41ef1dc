package delivery

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/queue"
)

// An attempt that fails on the old route after the operator has rerouted and retried the message neither
// defers nor bounces it.
func TestRerouteOverridesARunningAttempt(t *testing.T) {
	for name, x := range map[string]struct{ command, reply string }{
		"no greeting":        {"", "close"},
		"temporary greeting": {"", "421 4.3.2 busy"},
		"deferred sender":    {"MAIL", "451 4.3.0 later"},
		"deferred recipient": {"RCPT", "450 4.2.0 later"},
		"rejected recipient": {"RCPT", "550 5.1.1 unknown"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := open(t, nil)
				old, other := h.remote("there.example"), h.remote("other.example")
				rerouted := make(chan struct{})
				old.reply = func(line string) string {
					if verb, _, _ := strings.Cut(line, " "); verb != x.command {
						return ""
					}
					<-rerouted
					return x.reply
				}
				id := h.submit(nil, "1@there.example")
				time.Sleep(2 * time.Second)
				err := errors.Join(
					h.Reroute(t.Context(), id, []string{"other.example"}, "op", ""),
					h.ApplyAction(t.Context(), queue.ActionRetry, id, "op", ""))
				close(rerouted)
				if err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Second)
				if len(other.got()) != 1 {
					t.Errorf("the new host has not received the message; history: %s", h.history(id))
				}
			})
		})
	}
}
