package delivery

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"quorumta/delivery/route"
	"quorumta/internal/testenv"
)

func TestOutdatedHelperDoesNotRedirectMail(t *testing.T) {
	testenv.SkipIfShort(t, "runs several clusters")
	via := func(name string, hosts ...string) route.Router {
		return route.Router{Name: name, Hosts: [][]string{hosts}}
	}
	former := via("out", "former.example")
	withFallback := via("out", "hop.example")
	withFallback.HostOptions.Fallback = []string{"former.example"}
	for name, x := range map[string]struct{ leader, helper []route.Router }{
		"another host":       {[]route.Router{via("out", "hop.example")}, []route.Router{former}},
		"another port":       {[]route.Router{via("out", "former.example:587")}, []route.Router{former}},
		"one more host":      {[]route.Router{via("out", "hop.example")}, []route.Router{via("out", "hop.example", "former.example")}},
		"a fallback host":    {[]route.Router{via("out", "hop.example")}, []route.Router{withFallback}},
		"MX records":         {[]route.Router{via("out", "hop.example")}, []route.Router{{Name: "out", MX: true}}},
		"an unresolved host": {[]route.Router{via("out", "unknown.example")}, []route.Router{former}},
		"an added router":    {[]route.Router{via("new", "unknown.example"), former}, []route.Router{former}},
		"a removed router":   {nil, []route.Router{former}},
	} {
		t.Run(name, func(t *testing.T) {
			inReplicas(t, func(t *testing.T, c *replicas) {
				for _, h := range c.all() {
					h.remote("hop.example").refuse = true
					h.remote("former.example").refuse = h == c.leader
					h.rules(func(r *Rules) { r.Router = table(t, h.testNet, x.helper...) })
				}
				c.leader.rules(func(r *Rules) { r.Router = table(t, c.leader.testNet, x.leader...) })
				c.leader.submit(nil, "a@former.example")
				time.Sleep(5 * time.Second)
				expectReceived(t, c, "former.example", [3]int{})
			})
		})
	}
}

func TestRejectedContentIsTransmittedAtMostThreeTimes(t *testing.T) {
	testenv.SkipIfShort(t, "runs several clusters")
	for _, cutOff := range [][]int{{}, {0}, {1}, {2}, {0, 1}, {1, 2}} {
		inReplicas(t, func(t *testing.T, c *replicas) {
			c.useSmarthost()
			var transmissions atomic.Int64
			for _, h := range c.all() {
				var bad atomic.Bool
				h.remote("hop.example").reply = func(line string) string {
					if strings.HasPrefix(line, "RCPT") {
						bad.Store(strings.Contains(line, "<bad@"))
					}
					if line != "." || !bad.Load() {
						return ""
					}
					transmissions.Add(1)
					return "550 5.7.1 The compliance team has a copy"
				}
			}
			for _, i := range cutOff {
				c.all()[i].remote("hop.example").refuse = true
			}
			c.leader.submit(nil, "good@x.example")
			c.drained(5 * time.Second)
			id := c.leader.submit(nil, "bad@x.example")
			for i := 0; i < 20 && !strings.Contains(c.leader.history(id), "failed"); i++ {
				time.Sleep(3137 * time.Millisecond)
				c.leader.submit(nil, "good@x.example")
			}
			if history := c.leader.history(id); !strings.Contains(history, "failed") || transmissions.Load() > 3 {
				t.Errorf("with the nodes %v cut off: %d transmissions, history: %s", cutOff, transmissions.Load(), history)
			}
		})
	}
}
