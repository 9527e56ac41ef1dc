package delivery

import (
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/transport/smtpclient"
	"quorumta/internal/testenv"
)

func TestStallBlamesOnlyANodeThatHasNotDeliveredSince(t *testing.T) {
	testenv.SkipIfShort(t, "runs several clusters")
	const timeout = 10 * time.Second
	for name, x := range map[string]struct {
		command        string
		stalls, rounds int
		laterMail      bool
		wait           time.Duration
		blamed         bool
	}{
		"at EHLO":               {"EHLO", 1, 1, true, 0, false},
		"at MAIL":               {"MAIL", 1, 1, true, 0, false},
		"at DATA":               {"DATA", 1, 1, true, 0, false},
		"again and again":       {"MAIL", 1, 2, true, 0, true},
		"in all sessions":       {"MAIL", -1, 1, true, 0, true},
		"until a check passes":  {"MAIL", 1, 1, false, 70 * time.Second, false},
		"while the checks fail": {"MAIL", -1, 1, false, 90 * time.Second, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := openReplicas(t, func(o *Options) {
					o.Sites.SMTP.Timeouts = smtpclient.Timeouts{Hello: timeout, Mail: timeout, Rcpt: timeout, Data: timeout}
				})
				c.useSmarthost()
				for range x.rounds {
					c.leader.remote("hop.example").change(func(r *remote) { r.reply = times(x.stalls, x.command, "wait") })
					c.leader.submit(nil, "stalled@else.example")
					time.Sleep(time.Second)
					if x.laterMail {
						c.leader.submit(nil, "later@else.example")
					}
					c.drained(2 * timeout)
					time.Sleep(timeout) // the backoff ends
				}
				time.Sleep(x.wait)
				if faults := c.leader.delivery.nodeFaults(); (len(faults) > 0) != x.blamed {
					t.Errorf("the leader's faults are %+v", faults)
				}
			})
		})
	}
}
