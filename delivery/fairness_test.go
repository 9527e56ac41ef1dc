package delivery

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/limit"
	"quorumta/queue/intake"
)

// Two backlogs are each larger than the active queue, and the second lies behind the first in the due index. The
// restart makes the node find them there, as a new leader would.
func TestApplicationsTakeTurnsBeyondActiveQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var running atomic.Bool
		h := open(t, func(o *Options) {
			o.Limits.Jobs = 400
			o.MayDeliver = func(uint16, uint64) bool { return running.Load() }
			o.Rules.SiteLimits = func(limit.Destination) (site, address *limit.Rule) { return &limit.Rule{PerNode: 1}, nil }
		})
		r := h.remote("slow.example")
		r.reply = func(line string) string {
			if line == "." {
				time.Sleep(25 * time.Millisecond)
			}
			return ""
		}
		for i := range 550 {
			login := map[bool]string{true: "news", false: "billing"}[i < 400]
			h.submit(func(s *intake.Submission) { s.Client.Login = login }, fmt.Sprint(login, i, "@slow.example"))
		}
		time.Sleep(time.Minute)
		h.restart()
		running.Store(true)
		h.waitFor("280 deliveries", func() bool { return len(r.got()) >= 280 })
		billing := 0
		for _, m := range r.got()[:280] {
			if strings.HasPrefix(m.to[0], "billing") {
				billing++
			}
		}
		if billing < 125 {
			t.Errorf("the second application had %d of the first 280 deliveries, want about half", billing)
		}
		h.waitEmpty()
		if got := len(r.got()); got != 550 {
			t.Errorf("got %d deliveries, want 550", got)
		}
	})
}
