package delivery

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/queue"
	"quorumta/queue/event"
)

// Messages that were in flight together during several crashes are delivered one at a time, and do not delay
// other mail. A slow one delays the others for a limited time, unless the next crash would quarantine them.
func TestSuspectsAreDeliveredOneAtATime(t *testing.T) {
	for _, c := range []struct {
		crashes  uint64
		duration time.Duration
		overlap  bool
	}{{1, 10 * time.Second, true}, {2, 10 * time.Second, false}, {2, 90 * time.Second, true}, {3, 90 * time.Second, false}} {
		synctest.Test(t, func(t *testing.T) {
			h := open(t, nil)
			var running atomic.Int32
			var overlapped atomic.Bool
			slow := func(line string) string {
				if strings.HasPrefix(line, "RCPT") {
					if running.Add(1) > 1 {
						overlapped.Store(true)
					}
					time.Sleep(c.duration)
					running.Add(-1)
				}
				return ""
			}
			h.waitFor("a leader", func() bool { return len(h.delivery.leaders.all()) == 1 })
			leader := h.delivery.leaders.all()[0]
			var hosts []*remote
			h.whileStopped = func(*Options) {
				for i := range 3 {
					domain := fmt.Sprintf("d%d.example", i)
					hosts = append(hosts, h.remote(domain))
					hosts[i].reply = slow
					id := h.submit(nil, "a@"+domain)
					for boot := range c.crashes {
						events := leader.CrashEvents(id, []uint32{0}, event.Process{Node: "n2", Boot: boot})
						if err := h.CommitOutcome(t.Context(), queue.Outcome{ID: id, Events: events}); err != nil {
							t.Fatal(err)
						}
					}
				}
			}
			other := h.remote("other.example")
			h.restart()
			h.waitFor("the first attempt", func() bool { return running.Load() > 0 })
			h.submit(nil, "a@other.example")
			time.Sleep(time.Second)
			if len(other.got()) != 1 {
				t.Errorf("%+v: other mail is waiting for a suspect", c)
			}
			h.waitEmpty()
			for i, host := range hosts {
				if n := len(host.got()); n != 1 {
					t.Errorf("%+v: host %d got %d messages, want 1", c, i, n)
				}
			}
			if overlapped.Load() != c.overlap {
				t.Errorf("%+v: attempts overlapped = %t", c, overlapped.Load())
			}
		})
	}
}
