package delivery

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/limit"
)

// The replies claim to be about our account.
func TestLimitsOfSomeSendersDoNotStopTheOthers(t *testing.T) {
	for _, reply := range []string{"550 5.4.5 Daily sending quota exceeded", "451 4.7.0 Sending rate exceeded"} {
		withSmarthost(t, reply, func(t *testing.T, h *smarthost) {
			h.send(1, "app", "old@else.example")
			h.set(rejecting("DATA", "news", reply))
			h.send(40, "news1", "u@d#.example")
			h.send(40, "news2", "v#@else.example")
			time.Sleep(3 * time.Minute)
			h.send(20, "app", "w#@else.example")
			h.mu.Lock()
			if len(h.delivered) != 21 || h.offered > 21+25 {
				t.Errorf("%d deliveries in %d transactions, want 21 and few refusals", len(h.delivered), h.offered)
			}
			h.mu.Unlock()
			h.set(nil)
			time.Sleep(2 * time.Minute)
			h.expect(101, 0, false)
		})
	}
}

func TestRefusedDomainsAreNoOutage(t *testing.T) {
	for _, verb := range []string{"RCPT", "."} {
		withSmarthost(t, verb, func(t *testing.T, h *smarthost) {
			h.send(5, "app", "old@d#.example")
			h.set(rejecting(verb, "retired", relayDenied))
			h.send(2, "app", "u@retired#.example")
			h.send(3, "app", "new@d#.example")
			time.Sleep(3 * time.Second)
			h.expect(8, 2, false)
		})
	}
}

// Too few domains are in use to make a contrast.
func TestFewRejectionsDoNotWaitUntilTheyExpire(t *testing.T) {
	withSmarthost(t, "RCPT", func(t *testing.T, h *smarthost) {
		h.set(rejecting("RCPT", "retired", relayDenied))
		h.send(2, "app", "u@retired#.example")
		h.send(1, "app", "u@else.example")
		h.expect(1, 0, false)
		time.Sleep(loneBounce)
		h.expect(1, 2, false)
	})
}

func TestLoneRejectionOnANewNode(t *testing.T) {
	for reply, c := range map[string]struct {
		wait          time.Duration
		transmissions int
	}{
		"554 5.7.1 Virus found": {0, 1}, "552 5.3.4 No": {0, 1}, userUnknown: {0, 1},
		"554 5.2.252 SendAsDenied": {15 * time.Second, 2}, "554 5.7.1 Spam": {15 * time.Minute, 2},
		"554 5.7.1 This account has sent malware": {15 * time.Minute, 2},
	} {
		withSmarthost(t, reply, func(t *testing.T, h *smarthost) {
			h.set(rejecting(".", "bad@", reply))
			h.send(1, "app", "bad@else.example")
			if c.wait > 0 {
				time.Sleep(c.wait - 3*time.Second)
				h.expect(0, 0, false)
				time.Sleep(5 * time.Second)
			}
			h.expect(0, 1, false)
			if got := len(h.remote("hop.example").got()) - 1; got != c.transmissions {
				t.Errorf("%d transmissions, want %d", got, c.transmissions)
			}
		})
	}
}

func TestDoubtfulRejectionIsRepeatedNeitherPerRecipientNorAtABackupHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		first, second := h.twoHosts()
		first.reply = always(".", "550 5.7.1 not you")
		id := h.submit(nil, "1@there.example", "2@there.example", "3@there.example")
		time.Sleep(10 * time.Minute)
		if len(first.got()) != 1 || len(second.got()) != 0 {
			t.Errorf("%d and %d transmissions, want 1 and 0: %s", len(first.got()), len(second.got()), h.history(id))
		}
	})
}

func TestLongOutageSurvivesARestart(t *testing.T) {
	withSmarthost(t, "dot", func(t *testing.T, h *smarthost) {
		h.set(rejecting(".", "", "554 No"))
		h.send(6, "app", "u#@else.example")
		time.Sleep(20 * time.Minute)
		h.restart()
		time.Sleep(time.Minute)
		h.expect(0, 0, true)
		h.set(nil)
		time.Sleep(afterRepair)
		h.expect(6, 0, false)
	})
}

func TestMailThatKeepsFailingDoesNotHideARepair(t *testing.T) {
	withSmarthost(t, "RCPT", func(t *testing.T, h *smarthost) {
		h.set(rejecting("RCPT", "", "451 No"))
		h.send(200, "stuck", "u@d#.example")
		h.send(40, "app", "v@e#.example")
		h.set(rejecting("RCPT", "stuck", "451 No"))
		time.Sleep(20 * time.Second)
		h.expect(40, 0, false)
	})
}

// The second upstream gets only rejected mail, so it never has a contrast.
func TestMailThatAllUpstreamsRejectBounces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, first, second := twoProviders(t)
		first.reply, second.reply = always("RCPT TO:<bad", "550 no"), always("RCPT TO:<bad", "554 never")
		id := h.submit(nil, "bad1@there.example")
		h.submit(nil, "bad2@there.example")
		time.Sleep(time.Second)
		h.submit(nil, "good@there.example")
		time.Sleep(5 * time.Second)
		if got := h.history(id); !strings.Contains(got, "deferred[0] 554") || !strings.Contains(got, "failed[0] 554") {
			t.Errorf("history: %s", got)
		}
	})
}

func TestMailThatAHelperDeferredLeavesAfterTheRepair(t *testing.T) {
	for _, reply := range []string{"451 No", "554 No"} {
		inReplicas(t, func(t *testing.T, c *replicas) {
			c.useSmarthost()
			c.leader.remote("hop.example").refuse = true
			c.leader.submit(nil, "old@x.example")
			c.drained(10 * time.Second)
			set := func(reply string) {
				for _, h := range c.all() {
					h.remote("hop.example").change(func(r *remote) { r.reply = always("DATA", reply) })
				}
			}
			set(reply)
			c.leader.submitTo(5, "x.example")
			time.Sleep(2 * time.Minute)
			set("")
			c.drained(afterRepair)
			eachOnce(t, 6, c.first.remote("hop.example"), c.second.remote("hop.example"))
		})
	}
}

func TestIdleHelperDoesNotBlameTheHop(t *testing.T) {
	inReplicas(t, func(t *testing.T, c *replicas) {
		c.useSmarthost()
		for _, h := range c.all() {
			h.remote("hop.example").reply = always("RCPT TO:<bad", "454 4.7.1 Relay access denied")
		}
		c.leader.submit(nil, "bad@x.example")
		time.Sleep(time.Second)
		c.leader.submit(nil, "good@x.example")
		time.Sleep(10 * time.Second)
		for _, h := range c.all() {
			if refusing := h.delivery.refusingSites(); len(refusing) > 0 {
				t.Errorf("%s reports %+v", h.Process().Node, refusing)
			}
		}
	})
}

func TestWaitReasonNamesARateLimit(t *testing.T) {
	withSmarthost(t, "rule", func(t *testing.T, h *smarthost) {
		h.rules(func(r *Rules) {
			r.SiteLimits = func(limit.Destination) (site, address *limit.Rule) {
				return &limit.Rule{Name: "slow", MessagesPerMinute: 2}, nil
			}
		})
		h.send(3, "app", "u#@else.example")
		id := h.submit(nil, "last@else.example")
		time.Sleep(time.Second)
		if all, _ := h.delivery.Explain(id); !strings.Contains(fmt.Sprint(all), "rate limit of the site rule slow") {
			t.Errorf("Explain() = %+v", all)
		}
	})
}
