package delivery

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"quorumta/queue/intake"
)

// Idle helpers see only the mail that the hop has rejected, which must not look like an outage to them.
func TestConfirmingRejectionsOpensNoBreaker(t *testing.T) {
	for _, x := range []struct{ command, reply string }{
		{"RCPT TO:<bad", "550 go away"},
		{"MAIL FROM:<bad", "554 5.7.1 Relay access denied"},
	} {
		inReplicas(t, func(t *testing.T, c *replicas) {
			c.useSmarthost()
			for _, h := range c.all() {
				h.remote("hop.example").reply = always(x.command, x.reply)
			}
			for i := range 12 {
				c.leader.submit(nil, "good@x.example")
				c.drained(5 * time.Second)
				from := func(s *intake.Submission) { s.Envelope.From = address(fmt.Sprintf("bad%d@sender.example", i)) }
				c.leader.submit(from, fmt.Sprintf("bad%d@x.example", i))
				c.drained(5 * time.Second)
				if refusing := c.first.delivery.refusingSites(); len(refusing) > 0 {
					t.Fatalf("the helper blames the hop: %+v", refusing)
				}
			}
		})
	}
}

func TestRefusedLeaderAcceptsTheBounceOfAWorkingHelper(t *testing.T) {
	inReplicas(t, func(t *testing.T, c *replicas) {
		c.useSmarthost()
		c.first.remote("hop.example").reply = always("RCPT TO:<bad", "550 No such user")
		c.leader.submit(nil, "a@x.example", "a@y.example")
		c.drained(5 * time.Second)
		c.leader.remote("hop.example").change(func(r *remote) { r.reply = always("RCPT", "550 go away") })
		c.second.remote("hop.example").reply = always("RCPT TO:<bad", "550 No such user")
		c.leader.submit(nil, "b@x.example")
		c.drained(5 * time.Second)
		id := c.leader.submit(nil, "bad@y.example")
		c.drained(5 * time.Second)
		if got := c.leader.history(id); !strings.Contains(got, "failed") {
			t.Errorf("history: %s", got)
		}
	})
}

// Only the helper has the evidence to bounce the message.
func TestRejectionOnAllNodesBlamesNoNode(t *testing.T) {
	inReplicas(t, func(t *testing.T, c *replicas) {
		c.useSmarthost()
		c.leader.remote("hop.example").reply = always("RCPT", "451 No")
		c.leader.submit(nil, "a@x.example")
		c.drained(5 * time.Second)
		for _, h := range c.all() {
			h.remote("hop.example").change(func(r *remote) { r.reply = always("RCPT TO:<bad", "550 5.7.26 Fails the DMARC policy") })
		}
		c.leader.submit(nil, "bad@x.example")
		c.drained(5 * time.Second)
		if faults := c.leader.delivery.nodeFaults(); len(faults) > 0 {
			t.Errorf("the leader is blamed: %+v", faults)
		}
	})
}

// Only the leader has seen enough mail to tell an outage from unknown recipients.
func TestHopThatRefusesAllNodesLosesNoMail(t *testing.T) {
	for _, reply := range []string{"554 5.7.1 Relay access denied", "550 5.1.1 No such user", "550 go away"} {
		inReplicas(t, func(t *testing.T, c *replicas) {
			c.useSmarthost()
			c.leader.submit(nil, "a@x.example", "a@y.example")
			c.drained(5 * time.Second)
			for _, h := range c.all() {
				h.remote("hop.example").change(func(r *remote) { r.reply = always("RCPT", reply) })
			}
			c.leader.submitTo(5, "x.example")
			time.Sleep(time.Minute)
			if d := c.leader.delivery; len(d.nodeFaults()) > 0 || len(d.refusingSites()) != 1 {
				t.Errorf("%s is reported as %+v and %+v", reply, d.nodeFaults(), d.refusingSites())
			}
			for _, h := range c.all() {
				h.remote("hop.example").change(func(r *remote) { r.reply = always("RCPT", "") })
			}
			c.drained(30 * time.Second)
			eachOnce(t, 7, c.leader.remote("hop.example"))
			for _, h := range c.all() {
				c.within(30*time.Second, "the alert ends", func() bool { return len(h.delivery.refusingSites()) == 0 })
			}
		})
	}
}

func TestGreylistedHelperDoesNotBypassTheLeadersBreaker(t *testing.T) {
	inReplicas(t, func(t *testing.T, c *replicas) {
		c.useSmarthost()
		c.leader.submit(nil, "a@x.example", "a@y.example")
		c.drained(5 * time.Second)
		unknown := func(r *remote) { r.reply = always("RCPT", "550 5.1.1 No such user") }
		c.leader.remote("hop.example").change(unknown)
		c.second.remote("hop.example").change(unknown)
		c.first.remote("hop.example").change(func(r *remote) { r.reply = always("RCPT", "450 4.7.1 Greylisted, try again later") })
		c.leader.submit(nil, "b@x.example")
		time.Sleep(2 * time.Second)
		c.first.remote("hop.example").change(unknown)
		id := c.leader.submit(nil, "c@x.example")
		time.Sleep(10 * time.Second)
		if got := c.leader.history(id); strings.Contains(got, "failed") || !strings.Contains(got, "deferred") {
			t.Errorf("history: %s", got)
		}
	})
}

func TestBlockedHelperThatCannotConnectDoesNotTakeOver(t *testing.T) {
	inReplicas(t, func(t *testing.T, c *replicas) {
		c.received("x.example")
		c.leader.remote("x.example").refuse = true
		host := c.first.remote("x.example")
		host.reply = always("RCPT", "554 5.7.1 Client host blocked using zen.spamhaus.org")
		c.leader.submit(nil, "a@x.example")
		time.Sleep(10 * time.Second)
		host.change(func(r *remote) { r.refuse = true })
		for _, causes := range c.leader.delivery.causes.All() {
			causes.Clear()
		}
		id := c.leader.submit(nil, "b@x.example")
		c.within(2*time.Minute, "deferral", func() bool { return strings.Contains(c.leader.history(id), "deferred") })
		expectReceived(t, c, "x.example", [3]int{})
		for _, s := range c.leader.delivery.sites.All() {
			if c.leader.delivery.causes.CausesAt(s.Key()).IsDelegated() {
				t.Errorf("the leader is blamed for %s", s.Key())
			}
		}
	})
}
