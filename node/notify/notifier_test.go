package notify

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/admin/api"
	"quorumta/internal/rpc"
)

// testCluster runs three notifiers with one channel in virtual time.
type testCluster struct {
	t       *testing.T
	dir     string
	channel destination

	mu       sync.Mutex // guards the members and received
	members  map[string]*testMember
	received []string
}

type testMember struct {
	*Notifier
	handlers rpc.Handlers
	stop     func()
	alerts   []api.Alert
	// cutFrom names the members that this one cannot reach.
	cutFrom []string
	// failure is the result of each attempt, which takes delay.
	failure error
	delay   time.Duration
}

var testNodes = []string{"n1", "n2", "n3"}

// inCluster runs test with a started cluster.
func inCluster(t *testing.T, test func(c *testCluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := &testCluster{t: t, dir: t.TempDir(), channel: destination{channel: "chat"}, members: map[string]*testMember{}}
		c.start(testNodes...)
		test(c)
	})
}

func (c *testCluster) start(names ...string) {
	for _, name := range names {
		m := &testMember{handlers: rpc.Handlers{}}
		var err error
		m.Notifier, err = New(Options{
			Node: name, Registry: m.handlers, File: filepath.Join(c.dir, name), Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{},
			Alerts: func() ([]api.Alert, bool) {
				c.mu.Lock()
				defer c.mu.Unlock()
				return m.alerts, true
			},
			Impact: func(ctx context.Context) string {
				<-ctx.Done() // as on a hung disk
				return ""
			},
			Peers: func() (all []Peer) {
				for _, other := range testNodes {
					if other != name {
						all = append(all, Peer{Name: other, Alive: c.reach(m, other) != nil})
					}
				}
				return all
			},
			Call: func(ctx context.Context, node, method string, request []byte) ([]byte, error) {
				if other := c.reach(m, node); other != nil {
					return other.handlers[method](ctx, name, request)
				}
				return nil, errors.New("unreachable")
			},
		})
		if err != nil {
			c.t.Fatal(err)
		}
		d := c.channel
		d.transmit = func(_ context.Context, n *notification) error { return c.receive(m, n) }
		m.Configure(Settings{origin: origin{Node: name}, destinations: []destination{d}})
		ctx, cancel := context.WithCancel(c.t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = m.Run(ctx) })
		m.stop = func() {
			cancel()
			running.Wait()
		}
		c.t.Cleanup(m.stop)
		c.mu.Lock()
		c.members[name] = m
		c.mu.Unlock()
	}
}

func (c *testCluster) stop(names ...string) {
	for _, name := range names {
		c.members[name].stop()
		c.mu.Lock()
		delete(c.members, name)
		c.mu.Unlock()
	}
}

// reach returns the named member, or nil if from cannot reach it.
func (c *testCluster) reach(from *testMember, name string) *testMember {
	c.mu.Lock()
	defer c.mu.Unlock()
	if slices.Contains(from.cutFrom, name) {
		return nil
	}
	return c.members[name]
}

func (c *testCluster) receive(from *testMember, n *notification) error {
	c.mu.Lock()
	delay := from.delay
	c.mu.Unlock()
	time.Sleep(delay)
	c.mu.Lock()
	defer c.mu.Unlock()
	if from.failure != nil {
		return from.failure
	}
	var headlines []string
	for _, a := range n.Alerts {
		headlines = append(headlines, a.headline())
	}
	c.received = append(c.received, n.Node+" "+strings.Join(headlines, ", "))
	return nil
}

// edit changes the named members, or all of them.
func (c *testCluster) edit(change func(*testMember), names ...string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, m := range c.members {
		if len(names) == 0 || slices.Contains(names, name) {
			change(m)
		}
	}
}

func (c *testCluster) setAlerts(all ...api.Alert) { c.edit(func(m *testMember) { m.alerts = all }) }

// expect checks that ten more minutes bring exactly the notifications that end with the given texts.
func (c *testCluster) expect(want ...string) {
	c.t.Helper()
	time.Sleep(10*time.Minute + time.Millisecond)
	c.mu.Lock()
	defer c.mu.Unlock()
	slices.Sort(c.received)
	if !slices.EqualFunc(c.received, want, strings.HasSuffix) {
		c.t.Fatalf("received %q, want %q", c.received, want)
	}
	c.received = nil
}

func warning(id string) api.Alert  { return api.Alert{ID: id, Summary: id} }
func critical(id string) api.Alert { return api.Alert{ID: id, Summary: id, Critical: true} }

func TestChangesAreGroupedAndSentOnce(t *testing.T) {
	inCluster(t, func(c *testCluster) {
		c.edit(func(m *testMember) { m.delay = 40 * time.Second })
		c.setAlerts(warning("a"))
		time.Sleep(7 * time.Second)
		c.setAlerts(warning("a"), critical("b"))
		c.expect("n1 CRITICAL: b, WARNING: a")
		c.setAlerts(critical("a"), warning("b"))
		c.expect("n1 CRITICAL: a")
		c.setAlerts()
		time.Sleep(15 * time.Second)
		c.setAlerts(critical("a"), critical("b"))
		c.expect()
		c.setAlerts()
		c.expect("n1 RESOLVED: a, RESOLVED: b")
		c.setAlerts(warning("a"))
		c.expect("n1 WARNING: a")
	})
}

func TestAnotherNodeTakesOver(t *testing.T) {
	for _, delay := range []time.Duration{0, sendTimeout, 20 * time.Minute} {
		inCluster(t, func(c *testCluster) {
			c.edit(func(m *testMember) {
				m.failure = errors.New("firewall")
				m.delay = delay
			}, "n1", "n2")
			c.setAlerts(warning("a"))
			c.expect("n3 WARNING: a")
			c.setAlerts()
			c.expect("n3 RESOLVED: a")
			c.expect()
			if failing := c.members["n1"].failingChannels(); len(failing) > 0 {
				c.t.Errorf("no notification is waiting, but n1 reports %v", failing)
			}
		})
	}
}

func TestAlertThatEndsWhileTheChannelIsDown(t *testing.T) {
	inCluster(t, func(c *testCluster) {
		c.edit(func(m *testMember) { m.failure = errors.New("554 <ops@corp.example> denied") })
		c.setAlerts(warning("a"), api.Alert{ID: "own", Name: channelFailsAlert, Subject: "chat"})
		c.expect()
		c.setAlerts()
		c.expect()
		if got := c.members["n2"].failingChannels()["chat"]; got != "554 <…> denied" {
			c.t.Errorf("the channel's failure is %q", got)
		}
		c.edit(func(m *testMember) { m.failure = nil })
		c.expect(" RESOLVED: a")
	})
}

func TestRestartsRepeatNothing(t *testing.T) {
	inCluster(t, func(c *testCluster) {
		disk := api.Alert{ID: "disk", Summary: "disk", Node: "n3"}
		c.setAlerts(disk)
		c.expect("n1 WARNING: disk")
		c.stop(testNodes...)
		c.start("n1", "n2")
		c.expect() // only n3 could know that its disk has been repaired
		c.stop("n1")
		c.start("n3")
		c.expect("n2 RESOLVED: disk")
		c.start("n1")
		c.expect()
	})
}

// After a disaster, the only node that has announced an alert may rejoin with an empty data directory.
func TestAlertIsResolvedAfterTheDataWasMovedAside(t *testing.T) {
	inCluster(t, func(c *testCluster) {
		c.setAlerts(critical("quorum"))
		c.expect("n1 CRITICAL: quorum")
		c.stop(testNodes...)
		if err := os.Rename(c.dir, c.dir+".old-2027-01-01"); err != nil {
			t.Fatal(err)
		}
		if err := os.Mkdir(c.dir, 0o700); err != nil {
			t.Fatal(err)
		}
		c.start(testNodes...)
		c.expect("n1 RESOLVED: quorum")
		c.stop(testNodes...)
		if err := os.Remove(filepath.Join(c.dir, "n1")); err != nil {
			t.Fatal(err)
		}
		c.start(testNodes...)
		c.expect()
	})
}

func TestNotificationsNeedNoDisk(t *testing.T) {
	inCluster(t, func(c *testCluster) {
		c.stop(testNodes...)
		c.dir = filepath.Join(c.dir, "missing")
		c.start(testNodes...)
		c.setAlerts(warning("a"))
		c.expect("n1 WARNING: a")
		for _, name := range testNodes {
			c.stop(name)
			c.start(name)
			c.setAlerts(warning("a"))
			c.expect()
		}
		c.stop("n1", "n2")
		c.setAlerts()
		c.expect("n3 RESOLVED: a")
	})
}

// n1 and n2 cannot reach each other, and each learns the other's notifications through n3.
func TestPartialPartitionDoesNotFlap(t *testing.T) {
	inCluster(t, func(c *testCluster) {
		for name, other := range map[string]string{"n1": "n2", "n2": "n1"} {
			c.edit(func(m *testMember) {
				m.cutFrom = []string{other}
				m.alerts = []api.Alert{warning(other)}
			}, name)
		}
		c.edit(func(m *testMember) { m.alerts = []api.Alert{warning("n1"), warning("n2")} }, "n3")
		c.edit(func(m *testMember) { m.delay = time.Second })
		c.expect("n1 WARNING: n1, WARNING: n2", "n2 WARNING: n1, WARNING: n2")
		c.edit(func(m *testMember) { m.cutFrom = nil })
		c.setAlerts()
		c.expect("n1 RESOLVED: n1, RESOLVED: n2")
	})
}

func TestRevisedAlertIsAnnouncedAgain(t *testing.T) {
	inCluster(t, func(c *testCluster) {
		a := warning("a")
		for range 2 {
			a.Revision++
			c.setAlerts(a)
			c.expect("n1 WARNING: a")
			a.Count++
			c.setAlerts(a)
			c.expect()
		}
	})
}

func TestNodeThatMissedAnAlertHasNoTurn(t *testing.T) {
	n := &Notifier{o: Options{Node: "n3"}}
	idle := map[string]sendPhase{"chat": phaseIdle}
	reports := map[string]peerReport{"n1": {Phases: idle, UpToDate: []string{"chat"}}, "n2": {Phases: idle}}
	for missed, want := range map[bool]int{true: 1, false: 2} {
		if got := n.nodesAhead(destination{channel: "chat"}, []alertChange{{missed: missed}}, reports); got != want {
			t.Errorf("missed = %t: %d nodes are ahead, want %d", missed, got, want)
		}
	}
}

func TestCriticalChannel(t *testing.T) {
	inCluster(t, func(c *testCluster) {
		c.stop(testNodes...)
		c.channel.criticalOnly = true
		c.start(testNodes...)
		c.setAlerts(warning("a"), critical("b"))
		c.expect("n1 CRITICAL: b")
		c.setAlerts(warning("b"))
		c.expect()
		c.setAlerts()
		c.expect("n1 RESOLVED: b")
	})
}

func TestTestReportsEachNode(t *testing.T) {
	inCluster(t, func(c *testCluster) {
		c.edit(func(m *testMember) { m.failure = errors.New("firewall") }, "n2")
		c.stop("n3")
		got, err := c.members["n2"].Test(c.t.Context(), api.AlertTestRequest{AllNodes: true})
		if want := "&{[{n1 chat  sent } {n2 chat  failed firewall} {n3   unknown unreachable}]}"; fmt.Sprint(got) != want {
			c.t.Errorf("Test() = %v, %v, want %s", got, err, want)
		}
		if _, err := c.members["n1"].Test(c.t.Context(), api.AlertTestRequest{Channel: "chta"}); err == nil {
			c.t.Error("an unknown channel is accepted")
		}
		c.expect("n1 TEST: Alerts from node n1 reach this channel")
	})
}

func TestLedgerIsBoundedAndSurvivesClockSteps(t *testing.T) {
	now := time.Now()
	l := ledger{}
	l.record([]alertChange{{alert: warning("old")}}, now)
	stale := ledger{"old": l["old"]}
	l.record([]alertChange{{alert: critical("old")}}, now.Add(-time.Hour))
	for i := range 2 * maxResolved {
		l.record([]alertChange{{alert: warning(fmt.Sprint(i)), endedAt: now}}, now.Add(time.Duration(i)*time.Second))
	}
	if l.merge(stale) || len(l) != maxResolved+1 || !l["old"].Firing.Critical {
		t.Errorf("the ledger has %d entries, and %+v", len(l), l["old"].Firing)
	}
}

func TestReloadsDelayNoNotification(t *testing.T) {
	inCluster(t, func(c *testCluster) {
		c.edit(func(m *testMember) { m.failure = errors.New("firewalled") }, "n1")
		c.setAlerts(warning("a"))
		for range 15 {
			time.Sleep(2 * time.Second)
			for _, m := range c.members {
				m.Configure(m.currentSettings())
			}
		}
		c.stop(testNodes...)
		c.expect("n2 WARNING: a")
	})
}

func TestEachLastingCauseIsAnnouncedOnce(t *testing.T) {
	inCluster(t, func(c *testCluster) {
		fail := func(reply string) { c.setAlerts(api.Alert{ID: "hop", Summary: reply, Reply: reply, Impact: "No mail"}) }
		fail("timeout")
		c.expect("timeout")
		fail("421 Starting")
		time.Sleep(20 * time.Second)
		fail("535 5.7.8 Expired")
		c.expect("Expired")
		c.stop(testNodes...)
		c.start(testNodes...)
		for _, reply := range []string{"timeout", "535 5.7.8 Expired, session 2"} {
			fail(reply)
			c.expect()
		}
	})
}

func TestWorkInProgressIsAnnouncedOnlyIfItLasts(t *testing.T) {
	for _, name := range []string{"QuorumtaEditRejected", "QuorumtaReloadRefused", "QuorumtaTableStale", "QuorumtaSingleCopy"} {
		inCluster(t, func(c *testCluster) {
			raise := func() { c.setAlerts(api.Alert{Name: name, Summary: "a", Since: api.Time{Time: time.Now()}}) }
			raise()
			time.Sleep(9 * time.Minute)
			c.setAlerts()
			c.expect()
			raise()
			time.Sleep(21 * time.Minute)
			c.expect("WARNING: a")
		})
	}
}

func TestSideEffectIsAnnouncedOnlyIfItOutlastsTheOutage(t *testing.T) {
	inCluster(t, func(c *testCluster) {
		channel := api.Alert{Name: channelFailsAlert, Summary: "channel", Since: api.Time{Time: time.Now()}}
		c.setAlerts(api.Alert{Summary: "hop", Critical: true, Impact: "No mail"}, channel)
		c.expect("n1 CRITICAL: hop")
		c.setAlerts(channel)
		c.expect("n1 RESOLVED: hop", "n1 WARNING: channel")
	})
}
