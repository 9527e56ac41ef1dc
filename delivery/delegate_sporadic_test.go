package delivery

import (
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/internal/testenv"
	"quorumta/queue"
)

// takeoverLog counts the log lines in which a node blames itself.
type takeoverLog struct{ count atomic.Int64 }

// Write implements io.Writer.
func (l *takeoverLog) Write(line []byte) (int, error) {
	if strings.Contains(string(line), "another node takes over") {
		l.count.Add(1)
	}
	return len(line), nil
}

// deferringHop is a cluster whose smarthost defers some of the leader's mail.
type deferringHop struct {
	*replicas
	takeovers takeoverLog
	// deferring is set while the leader gets a deferral.
	deferring atomic.Bool
}

// withDeferringHop runs test with a smarthost that has accepted 20 messages from the leader, and gives its deferrals in
// reply to command.
func withDeferringHop(t *testing.T, command string, test func(c *deferringHop)) {
	synctest.Test(t, func(t *testing.T) {
		c := &deferringHop{}
		c.replicas = openReplicatedQueues(t, queue.Options{Log: slog.New(slog.NewTextHandler(&c.takeovers, nil))}, nil)
		c.useSmarthost()
		c.leader.remote("hop.example").reply = func(line string) string {
			if c.deferring.Load() && strings.HasPrefix(line, command) {
				return "451 4.3.0 Temporary internal error"
			}
			return ""
		}
		c.send(strings.Repeat("+", 20), 10*time.Millisecond)
		test(c)
	})
}

// send sends a message for each character of pattern. The leader gets a deferral for "-", and for "o" the message is for
// another domain.
func (c *deferringHop) send(pattern string, interval time.Duration) {
	for _, step := range pattern {
		c.deferring.Store(step == '-')
		to := "a@x.example"
		if step == 'o' {
			to = "a@other.example"
		}
		c.leader.submit(nil, to)
		time.Sleep(interval)
	}
}

func TestOccasionalDeferralsBlameNoNode(t *testing.T) {
	testenv.SkipIfShort(t, "runs several clusters")
	for _, x := range []struct {
		command, pattern string
		interval         time.Duration
	}{
		{"DATA", "--++++++++---++++++++++-+--++++++++++-----++++++++++++++", 50 * time.Millisecond},
		{"RCPT", "---++++++++--+-++++++++", time.Second},
		{"DATA", "--+++++--++++", 15 * time.Second},
	} {
		t.Run(fmt.Sprint(x.command, x.interval), func(t *testing.T) {
			withDeferringHop(t, x.command, func(c *deferringHop) {
				c.send(x.pattern, x.interval)
				c.drained(time.Second)
				if got, want := c.received("hop.example"), strings.Count(x.pattern, "-"); got[1]+got[2] != want {
					t.Errorf("the helpers have delivered %v, want only the %d deferred messages", got[1:], want)
				}
				if n, faults := c.takeovers.count.Load(), c.leader.delivery.nodeFaults(); n > 0 || len(faults) > 0 {
					t.Errorf("%d takeovers were logged, and the faults are %+v", n, faults)
				}
			})
		})
	}
}

// The alert is raised by the first failure that comes a minute after the second one. A helper's result can be 20 ms
// late, so no failure may fall exactly on one of the time limits.
func TestNodeThatMostlyFailsIsReportedAfterAMinute(t *testing.T) {
	testenv.SkipIfShort(t, "runs several clusters")
	for name, x := range map[string]struct {
		command, pattern string
		interval, wait   time.Duration
		// delegated is set if new mail must go straight to a helper at the end of the pattern.
		delegated bool
		last      string
	}{
		"at a high rate":   {"DATA", "--------", 50 * time.Millisecond, time.Minute, true, "-"},
		"at one a second":  {"DATA", "----", 1050 * time.Millisecond, 59 * time.Second, true, "-"},
		"two out of three": {"DATA", "--+--+--", time.Second, 55 * time.Second, true, "-"},
		"for one domain":   {"DATA", "-oooo-oooo-oooo-", 500 * time.Millisecond, 55 * time.Second, true, "-"},
		"at a low rate":    {"DATA", "--", 31 * time.Second, 30 * time.Second, false, "-"},
		"by a check":       {"RCPT", "--", time.Second, 65 * time.Second, false, ""},
	} {
		t.Run(name, func(t *testing.T) {
			withDeferringHop(t, x.command, func(c *deferringHop) {
				c.send(x.pattern, x.interval)
				c.drained(time.Second)
				if logged := c.takeovers.count.Load() > 0; x.delegated && !logged {
					t.Error("no delegation has started")
				}
				time.Sleep(x.wait)
				c.send(x.last, time.Second)
				if n, faults := c.takeovers.count.Load(), c.leader.delivery.nodeFaults(); n != 1 || len(faults) != 1 {
					t.Errorf("%d takeovers were logged, and the faults are %+v; want one of each", n, faults)
				}
			})
		})
	}
}

func TestDeferredRecipientsAmidDeliveredOnesBlameNoNode(t *testing.T) {
	testenv.SkipIfShort(t, "runs a cluster")
	withDeferringHop(t, "RCPT TO:<odd", func(c *deferringHop) {
		c.deferring.Store(true)
		for range 12 {
			c.leader.submit(nil, "a@x.example", "odd@x.example", "b@x.example")
			time.Sleep(time.Second)
		}
		c.drained(time.Second)
		if n := c.takeovers.count.Load(); n > 0 {
			t.Errorf("%d takeovers were logged", n)
		}
	})
}
