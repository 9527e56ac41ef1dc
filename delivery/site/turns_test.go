package site_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/activequeue"
	"quorumta/delivery/egress"
	"quorumta/delivery/limit"
	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/mail"
)

// messageTime is how long the destination of these tests takes for a message.
const messageTime = 100 * time.Millisecond

// turns is a town whose nodes each lead one shard, and which records the deliveries.
type turns struct {
	*town
	// delivered is guarded by town.mu. added counts the jobs.
	delivered []delivery
	added     int
}

// delivery is a job and the time at which it was sent.
type delivery struct {
	job *activequeue.Job
	at  time.Time
}

// withTurns runs f in virtual time with n nodes that share rule, and checks that they keep to it.
func withTurns(t *testing.T, n int, rule limit.Rule, f func(*turns)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		w := &turns{town: &town{ctx: ctx, leaders: make([]lead, n+3), rule: rule, messageTime: messageTime, latency: 2 * time.Millisecond}}
		w.onSent = func(j *activequeue.Job) { w.delivered = append(w.delivered, delivery{j, time.Now()}) }
		for i := range n {
			w.add(fmt.Sprint("n", i+1))
		}
		for shard := range w.leaders {
			w.leaders[shard] = lead{w.nodes[shard%n], 1}
		}
		for i, node := range w.nodes {
			node.window.AddLeadership(activequeue.Leadership{Shard: uint16(i), Term: 1})
			w.running.Go(func() { node.permits.Run(ctx) })
			w.running.Go(node.deliver)
		}
		f(w)
		cancel()
		for _, node := range w.nodes {
			node.window.Close()
		}
		w.running.Wait()
		if rule.Connections > 0 && w.peak > rule.Connections {
			t.Errorf("%d connections were open at once, want at most %d", w.peak, rule.Connections)
		}
		for from, at := range w.sent {
			if to, _ := slices.BinarySearchFunc(w.sent, at.Add(time.Minute), time.Time.Compare); rule.HasRateLimit() && to-from > rule.MessagesPerMinute {
				t.Fatalf("%d messages were sent in a minute, want at most %d", to-from, rule.MessagesPerMinute)
			}
		}
	})
}

// queue adds count jobs like j on a node.
func (w *turns) queue(node, count int, j activequeue.Job) {
	w.queueAt(w.nodes[node].site, node, count, j)
}

func (w *turns) queueAt(s *site.Site, node, count int, like activequeue.Job) {
	n := w.nodes[node]
	for range count {
		w.added++
		j := like
		j.Key = activequeue.Key{Leadership: activequeue.Leadership{Shard: uint16(node), Term: 1}, ID: mail.MessageID(fmt.Sprint(w.added))}
		j.Recipients, j.AcceptedAt = []uint32{0}, time.Now()
		n.window.Admit(j.Key)
		if n.window.Add(&j, s) {
			w.running.Go(func() { n.work(j.Queue) })
		}
		n.window.MarkRouted(j.Key)
	}
}

// since returns the deliveries after start whose sender has the prefix, and their longest delay.
func (w *turns) since(start time.Time, sender string) (count int, longest time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, d := range w.delivered {
		if d.at.After(start) && strings.HasPrefix(d.job.Sender, sender) {
			count, longest = count+1, max(longest, d.at.Sub(d.job.AcceptedAt))
		}
	}
	return count, longest
}

var (
	news    = activequeue.Job{Application: mail.NamedApplication("news"), Sender: "news@x.example"}
	billing = activequeue.Job{Application: mail.NamedApplication("billing"), Sender: "billing@x.example"}
	codes   = activequeue.Job{Application: mail.NamedApplication("codes"), Sender: "codes@x.example"}
)

// Each of three nodes gets a message a second, while some or all of them have a backlog.
func TestSingleMessagesLeavePromptlyAndDestinationStaysBusy(t *testing.T) {
	sameApplication := activequeue.Job{Application: news.Application, Sender: codes.Sender}
	for _, connections := range []int{1, 2, 4} {
		for _, backlogs := range []int{1, 3} {
			for _, single := range []activequeue.Job{codes, sameApplication} {
				t.Run(fmt.Sprintf("%d connections, %d backlogs, %s", connections, backlogs, single.Application), func(t *testing.T) {
					withTurns(t, 3, limit.Rule{Connections: connections}, func(w *turns) {
						for node := range backlogs {
							w.queue(node, 1000, news)
						}
						time.Sleep(3 * time.Second)
						start := time.Now()
						for i := range 45 {
							w.queue(i%3, 1, single)
							time.Sleep(233*time.Millisecond + rand.N(200*time.Millisecond))
						}
						all, _ := w.since(start, "")
						busy := float64(all) * messageTime.Seconds() / time.Since(start).Seconds() / float64(connections)
						time.Sleep(time.Second)
						count, longest := w.since(start, "codes")
						t.Logf("longest delay %v, %.1f%% busy", longest, 100*busy)
						if count != 45 || longest > time.Second || busy < 0.93 {
							t.Errorf("%d of 45 messages left within %v, and the destination was %.1f%% busy; want all within 1s, and 93%%", count, longest, 100*busy)
						}
					})
				})
			}
		}
	}
}

// The first node has the backlog of one application, and the second that of two, or an urgent one.
func TestBacklogsOnDifferentNodesShareLimit(t *testing.T) {
	urgent := billing
	urgent.Priority = 5
	for _, rule := range []limit.Rule{{Connections: 1}, {Connections: 2}, {MessagesPerMinute: 300}, {Connections: 1, MessagesPerMinute: 300}} {
		for name, c := range map[string]struct {
			others []activequeue.Job
			want   float64
		}{"applications": {[]activequeue.Job{billing, codes}, 1.0 / 3}, "priorities": {[]activequeue.Job{urgent}, 1.0 / 8}} {
			t.Run(fmt.Sprint(name, rule.Describe()), func(t *testing.T) {
				withTurns(t, 3, rule, func(w *turns) {
					w.queue(0, 1000, news)
					time.Sleep(3 * time.Second)
					for _, j := range c.others {
						w.queue(1, 1000, j)
					}
					start := time.Now()
					time.Sleep(time.Minute)
					all, _ := w.since(start, "")
					own, _ := w.since(start, "news")
					possible := 600 * rule.Connections
					if rule.HasRateLimit() {
						possible = rule.MessagesPerMinute
					}
					t.Logf("%d of %d", own, all)
					if share := float64(own) / float64(all); share < c.want*0.7 || share > c.want*1.4 || all < possible*85/100 {
						t.Errorf("the first node sent %d of %d messages, want a share of %.2f of about %d", own, all, c.want, possible)
					}
				})
			})
		}
	}
}

// The backlogs have waited for their turns long enough to be owed some.
func TestUrgentMailOvertakesBacklogsOfOtherNodes(t *testing.T) {
	urgent := codes
	urgent.Priority = 5
	withTurns(t, 5, limit.Rule{Connections: 1}, func(w *turns) {
		for node := range 5 {
			w.queue(node, 300, news)
		}
		for node := range 5 {
			time.Sleep(5 * time.Second)
			start := time.Now()
			w.queue(node, 20, urgent)
			time.Sleep(3 * time.Second)
			if count, _ := w.since(start, "codes"); count != 20 {
				t.Errorf("node %d sent %d of 20 urgent messages in the time for 30", node, count)
			}
		}
	})
}

func TestSourceAddressesTakeTurnsAtDestination(t *testing.T) {
	for _, rule := range []limit.Rule{{Connections: 1}, {MessagesPerMinute: 120}} {
		withTurns(t, 1, rule, func(w *turns) {
			way := &egress.Config{Key: " from=192.0.2.9", Source4: netip.MustParseAddr("192.0.2.9")}
			other := w.nodes[0].sites.Site(route.Target{Key: "big" + way.Key, Egress: way}, site.Origin{})
			w.queue(0, 1000, news)
			time.Sleep(3 * time.Second)
			start := time.Now()
			w.queueAt(other, 0, 1, codes)
			time.Sleep(4 * time.Second) // under a rate limit, two seconds are already reserved
			if count, _ := w.since(start, "codes"); count != 1 {
				t.Errorf("%v: the message from another source address is still waiting after 4s", rule.Describe())
			}
		})
	}
}
