package delivery

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/outcome"
	"quorumta/delivery/route"
	"quorumta/internal/testenv"
	"quorumta/queue"
)

func TestAnotherNodeTriesAfterATemporaryFailure(t *testing.T) {
	testenv.SkipIfShort(t, "runs several clusters")
	for _, command := range []string{"MAIL", "RCPT", "DATA"} {
		for _, reply := range []string{"451 4.3.0 Temporary internal error", "450 qzx"} {
			t.Run(command+" "+reply, func(t *testing.T) {
				inReplicas(t, func(t *testing.T, c *replicas) {
					c.useSmarthost()
					c.leader.remote("hop.example").reply = always(command, reply)
					for i, wait := range []time.Duration{0, 0, 61 * time.Second} { // a brief failure may be chance
						time.Sleep(wait)
						c.leader.submit(nil, "a@x.example")
						c.drained(5 * time.Second)
						if faults := c.leader.delivery.nodeFaults(); len(faults) != i/2 {
							t.Errorf("after message %d, the faults are %+v", i+1, faults)
						}
					}
					if got := c.received("hop.example"); got[1] != 3 || got[2] != 0 {
						t.Errorf("the helpers have delivered %v", got[1:])
					}
				})
			})
		}
	}
}

func TestEverydayDeferralsDoNotStopDelegation(t *testing.T) {
	inReplicas(t, func(t *testing.T, c *replicas) {
		c.useSmarthost()
		c.leader.remote("hop.example").reply = always("RCPT", "451 4.3.0 Lookup failure")
		for _, h := range c.all()[1:] {
			h.remote("hop.example").reply = always("RCPT TO:<odd", "451 4.3.0 Lookup failure")
		}
		for i := range 10 {
			c.leader.submit(nil, []string{"odd@x.example", "a@x.example"}[i%2])
			time.Sleep(1013 * time.Millisecond)
		}
		expectReceived(t, c, "hop.example", [3]int{0, 5, 0})
	})
}

// breakOffAtDot makes the nodes get no reply to the final dot, and counts the dots of each node.
func breakOffAtDot(c *replicas, how string, nodes ...int) *[3]atomic.Int64 {
	var dots [3]atomic.Int64
	c.useSmarthost()
	for _, i := range nodes {
		c.all()[i].remote("hop.example").reply = func(line string) string {
			if line != "." {
				return ""
			}
			dots[i].Add(1)
			return how
		}
	}
	return &dots
}

func TestNodesTakeTurnsAfterADoubt(t *testing.T) {
	testenv.SkipIfShort(t, "runs several clusters")
	for _, how := range []string{"wait", "close"} {
		for _, broken := range [][]int{{0}, {0, 1}} {
			t.Run(fmt.Sprint(how, broken), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := openReplicas(t, func(o *Options) {
						o.Sites.SMTP.Timeouts.Dot = 5 * time.Second
						o.Retry = every(t, 30*time.Second, time.Hour)
					})
					dots := breakOffAtDot(c, how, broken...)
					id := c.leader.submit(nil, "a@x.example")
					c.drained(time.Duration(len(broken)) * (outcome.DefaultRepeatDelay + 10*time.Second))
					if got := c.leader.history(id); strings.Count(got, "indoubt") != len(broken) || dots[0].Load() != 1 {
						t.Errorf("the leader has sent %d dots; history: %s", dots[0].Load(), got)
					}
				})
			})
		}
	}
}

func TestLeaderRetriesADoubtIfNoHelperCan(t *testing.T) {
	testenv.SkipIfShort(t, "runs several clusters")
	for _, outdated := range []bool{false, true} {
		inReplicas(t, func(t *testing.T, c *replicas) {
			dots := breakOffAtDot(c, "close", 0)
			for _, h := range c.all()[1:] {
				h.remote("hop.example").refuse = true
				if outdated {
					h.rules(func(r *Rules) { r.Router = table(t, h.testNet, route.Router{Name: "internet", MX: true}) })
				}
			}
			c.leader.submit(nil, "a@hop.example")
			c.within(time.Second, "the first dot", func() bool { return dots[0].Load() == 1 })
			c.leader.remote("hop.example").change(func(r *remote) { r.reply = nil })
			c.drained(outcome.DefaultRepeatDelay + 30*time.Second)
		})
	}
}

func TestHeldDoubtIsNotDelegated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openReplicatedQueues(t, queue.Options{HoldInDoubt: true, Log: slog.New(slog.DiscardHandler)}, nil)
		breakOffAtDot(c, "close", 0)
		id := c.leader.submit(nil, "a@x.example")
		time.Sleep(30 * time.Second)
		if got := c.leader.history(id); strings.Count(got, "claimed") != 1 || !strings.Contains(got, "indoubt") {
			t.Errorf("history: %s", got)
		}
	})
}

func TestSilentHostsCostOneConnectTimeout(t *testing.T) {
	testenv.SkipIfShort(t, "runs several clusters")
	hosts := [][]string{{"h1.example"}, {"h2.example"}, {"h3.example"}, {"h4.example"}, {"h5.example"}}
	var upstreams []route.Upstream
	for i := range hosts {
		upstreams = append(upstreams, route.Upstream{Hosts: hosts[i : i+1]})
	}
	for name, x := range map[string]struct {
		router route.Router
		// firewall drops all packets of the leader. Otherwise the first host is silent for all nodes.
		firewall bool
		host     string
		want     [3]int
	}{
		"hosts":         {route.Router{Name: "out", Hosts: hosts}, true, "h1.example", [3]int{0, 1, 0}},
		"upstreams":     {route.Router{Name: "out", HostOptions: route.HostOptions{Upstreams: upstreams}}, true, "h1.example", [3]int{0, 1, 0}},
		"one dead host": {route.Router{Name: "out", Hosts: hosts}, false, "h2.example", [3]int{1, 0, 0}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var c *replicas
				c = openReplicas(t, func(o *Options) {
					dial := o.Sites.Dial
					o.Sites.Dial = func(ctx context.Context, to netip.AddrPort) (net.Conn, error) {
						first, _, _ := c.leader.LookupHost(ctx, "h1.example")
						if (x.firewall && o.Process == c.leader.Process()) || (!x.firewall && to.Addr() == first[0]) {
							<-ctx.Done()
							return nil, ctx.Err()
						}
						return dial(ctx, to)
					}
				})
				for _, h := range c.all() {
					for _, host := range hosts {
						h.remote(host[0])
					}
					h.rules(func(r *Rules) { r.Router = table(t, h.testNet, x.router) })
				}
				c.leader.submit(nil, "a@x.example")
				c.drained(45 * time.Second)
				expectReceived(t, c, x.host, x.want)
			})
		})
	}
}
