package alert

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"quorumta/admin/api"
	"quorumta/mail"
	"quorumta/telemetry/mailflow"
)

// deliver spreads results of an application over the nodes, one per second. failure is nil for successes.
func (c *testCluster) deliver(count int, application string, failure *mailflow.Failure) {
	for i := range count {
		id := fmt.Sprint(time.Now().Unix())
		c.running[c.names[i%len(c.names)]].o.Flow.Add(mailflow.Result{
			Application: application, Sender: application, Message: id, To: mail.Address{Local: id}, Failure: failure,
		}, time.Now())
		c.wait(time.Second)
	}
}

// No node sees enough of the failures by itself, and all restart while the incident is only a notice.
func TestFailingMailIsJudgedAcrossNodesAndRestarts(t *testing.T) {
	inCluster(t, "n1 n2 n3", func(c *testCluster) {
		c.deliver(3, "billing", nil)
		c.deliver(3, "shop", nil)
		start := time.Now()
		c.deliver(5, "billing", &mailflow.Failure{Reply: "554 5.2.252 Not as ann@x.example", Source: "next hop hop.example"})
		c.deliver(1, "billing", &mailflow.Failure{Reply: "552 Too large"})
		for _, name := range c.names {
			c.stop(name)
			c.start(name)
		}
		c.stays(30*time.Second, "")
		c.becomes(45*time.Second, mailFails)
		c.deliver(9, "shop", nil)
		c.restartAll(mailFails)
		const verdict = "Mail of application billing is not being delivered"
		if a := c.first(); a.Summary != verdict+" (6 of the last 6; next hop hop.example): 554 5.2.252 Not as @" || !a.Critical || !a.Since.Equal(start) {
			c.t.Errorf("problem = %+v", a)
		}
		status := api.Status{Shards: []api.Shard{{Leader: "n1"}}}
		c.running["n3"].FillStatus(&status)
		if got := status.Verdict(); got != verdict {
			c.t.Errorf("verdict = %q, want %q", got, verdict)
		}
		c.deliver(1, "billing", nil)
		c.becomes(90*time.Second, "")
		c.restartAll("")
	})
}

func TestFailingHopRaisesOneAlert(t *testing.T) {
	inCluster(t, "n1 n2", func(c *testCluster) {
		n := c.running["n2"]
		n.sites = failingHop("refused", "connection refused")
		n.page = gauge("quorumta_delivery_check_failing_seconds", `{site="`+hopKey+`"}`)
		c.deliver(70, "billing", &mailflow.Failure{Reply: "connection refused", Destination: hopKey})
		c.stays(2*time.Minute, nextHopDown)
		n.sites = workingHop()
		c.becomes(15*time.Second, "")
		c.stays(2*time.Minute, "")
	})
}

// addDeadLetters adds dead letters that expire in half an hour, and waits until the nodes know of them.
func (c *testCluster) addDeadLetters(count int, application, reply string) {
	for range count {
		c.deadLetters = append(c.deadLetters, DeadLetter{
			Application: application, Reply: reply, Routine: strings.Contains(reply, "5.1.1"), Since: time.Now(), Expires: time.Now().Add(30 * time.Minute),
		})
	}
	c.running["n1"].page = fmt.Sprintf("# TYPE quorumta_queue_dead_letters gauge\nquorumta_queue_dead_letters %d\n", len(c.deadLetters))
	c.wait(35 * time.Second)
}

func TestDeadLettersAreAnnouncedWhenTheyMatter(t *testing.T) {
	inCluster(t, "n1 n2 n3", func(c *testCluster) {
		const unknown, denied = "550 5.1.1 Unknown", "554 5.7.1 Denied"
		expect := func(revision int, count uint64, reply string) {
			c.t.Helper()
			if a := c.first(); a.Subject != "shop" || a.Revision != revision || a.Count != count || a.Reply != reply {
				c.t.Fatalf("problem = %+v, want revision %d with %d times %q", a, revision, count, reply)
			}
		}
		c.addDeadLetters(50, "", denied)
		c.addDeadLetters(1, "client:10.0.0.7", unknown)
		c.stays(time.Second, "")
		c.addDeadLetters(1, "shop", unknown)
		expect(1, 1, unknown)
		c.addDeadLetters(2, "shop", unknown)
		expect(1, 3, unknown)
		c.addDeadLetters(1, "shop", denied)
		expect(2, 4, denied)
		c.addDeadLetters(20, "shop", denied)
		expect(3, 24, denied)
		c.addDeadLetters(6, "shop", denied)
		c.restartAll(deadLetters)
		c.wait(14 * time.Minute)
		expect(3, 30, denied)
		c.wait(8 * time.Minute) // they are about to expire
		expect(4, 30, denied)
		c.addDeadLetters(1, "client:10.0.0.7", denied)
		c.stays(time.Second, deadLetters+" "+deadLetters)
		c.deadLetters = nil
		c.addDeadLetters(0, "", "")
		c.stays(time.Second, "")
	})
}

func TestOneWrongPasswordMattersOnlyForANamedApplication(t *testing.T) {
	for application, want := range map[string]string{"login:ann": "", "backup": applicationCannotLogIn} {
		inCluster(t, "n1", func(c *testCluster) {
			c.activity("n1").RecordAccepted(application, LoginCredential("ann"), "192.0.2.1")
			c.wait(time.Second)
			c.activity("n1").RecordLoginFailure(LoginCredential("ann"), Failure{Client: "192.0.2.1"}, true)
			c.becomes(loneFailureDelay+time.Minute, want)
		})
	}
}

func TestManyQuotaAlertsHideNoNewOne(t *testing.T) {
	inCluster(t, "n1", func(c *testCluster) {
		for i := range maxFailingRecords + 1 {
			c.activity("n1").RecordRateLimited(fmt.Sprint("app", i), Failure{})
			c.wait(time.Second)
		}
		if got := len(c.running["n1"].Alerts()); got != maxFailingRecords+1 {
			c.t.Errorf("%d alerts, want %d", got, maxFailingRecords+1)
		}
	})
}

func TestSingleCopyAlertEndsWhileTheClusterChanges(t *testing.T) {
	inCluster(t, "n1 n2 n3", func(c *testCluster) {
		c.running["n2"].page = gauge("quorumta_raft_single_copy_shards", "")
		c.becomes(time.Minute, singleCopy)
		c.running["n2"].page = ""
		c.stop("n3")
		c.start("n3")
		c.becomes(30*time.Second, "")
	})
}

// verdict returns that of n1.
func (c *testCluster) verdict() string {
	status := api.Status{Shards: []api.Shard{{Leader: "n1"}}}
	c.running["n1"].FillStatus(&status)
	return status.Verdict()
}

func TestLaterOutageTakesTheVerdict(t *testing.T) {
	for application, advice := range map[string]string{"billing": "--app billing ", "login:o'hara": `--app 'login:o'\''hara' `} {
		inCluster(t, "n1", func(c *testCluster) {
			c.deliver(3, application, nil)
			c.deliver(3, "shop", nil)
			c.deliver(6, application, &mailflow.Failure{Reply: "554 5.7.1 Forbidden", Destination: hopKey})
			c.becomes(3*time.Minute, mailFails)
			if a := c.first(); !strings.Contains(a.Action, advice) || a.Critical != (application == "billing") {
				c.t.Errorf("problem = %+v", a)
			}
			sites := append(failingHop("recipient", "554 5.7.1 Relay access denied"), failingHop("refused", "refused")...)
			sites[1].Key = "other.example:25"
			c.running["n1"].sites = sites
			c.wait(70 * time.Second)
			if got, want := c.verdict(), api.VerdictNotDeliveredTo+hopKey+" and other.example:25"; got != want {
				c.t.Errorf("verdict = %q, want %q", got, want)
			}
		})
	}
}

func TestHopThatRefusesOnePersonsContentIsAWarning(t *testing.T) {
	inCluster(t, "n1 n2", func(c *testCluster) {
		failure := &mailflow.Failure{Reply: "554 No", Error: "content", Destination: hopKey}
		c.running["n2"].sites = failingHop(failure.Error, failure.Reply)
		for i, person := range []string{"login:ann", "login:bob"} {
			c.deliver(6, person, failure)
			c.becomes(70*time.Second, nextHopDown)
			if a := c.first(); a.Critical != (i > 0) {
				c.t.Errorf("after the mail of %s, problem = %+v", person, a)
			}
		}
	})
}

func TestBreakerThatClosesLateRaisesNoAlert(t *testing.T) {
	inCluster(t, "n1 n2", func(c *testCluster) {
		stale := failingHop("recipient", "454 4.7.1 Relay access denied")
		c.wait(5 * time.Minute)
		c.running["n1"].sites = stale
		c.running["n2"].sites = workingHop()
		c.stays(45*time.Second, "")
		c.becomes(30*time.Second, nextHopDefers) // it has not closed after all
	})
}

func TestDeadLettersOfFailingMailAreAnnouncedOnce(t *testing.T) {
	inCluster(t, "n1 n2", func(c *testCluster) {
		const reply = "554 5.7.1 Denied"
		for range 4 {
			c.deliver(10, "shop", &mailflow.Failure{Reply: reply})
			c.addDeadLetters(10, "shop", reply)
		}
		c.deliver(3, "shop", nil)
		c.becomes(2*time.Minute, deadLetters)
		c.restartAll(deadLetters)
		for revision := 1; revision <= 2; revision++ {
			if a := c.first(); a.Revision != revision {
				c.t.Errorf("problem = %+v, want revision %d", a, revision)
			}
			c.addDeadLetters(10, "shop", reply) // no other alert covers these
		}
	})
}

func TestOldMailIsAWarningUnlessExplained(t *testing.T) {
	inCluster(t, "n1 n2", func(c *testCluster) {
		c.running["n2"].sites = failingHop("recipient", "451 No")
		c.becomes(70*time.Second, nextHopDefers)
		old := []OldMail{{}, {Application: "shop", Host: "hop.example", Reply: "451 No"}, {Application: "erp", Host: "mx.example", Reply: "451 No"}}
		c.running["n1"].oldMail = old
		c.becomes(30*time.Second, nextHopDefers+" "+mailIsOld)
		c.stop("n1")
		c.stays(10*time.Second, nextHopDefers+" "+mailIsOld)
		c.running["n2"].oldMail = old
		c.stays(time.Minute, nextHopDefers+" "+mailIsOld)
		c.running["n2"].oldMail = old[:2]
		c.becomes(30*time.Second, nextHopDefers)
	})
}

func TestLiftedQuotaAlertReturnsWithTheNextRefusal(t *testing.T) {
	inCluster(t, "n1 n2", func(c *testCluster) {
		for range 2 {
			c.activity("n2").RecordRateLimited("shop", Failure{Rate: "hourly"})
			c.becomes(6*time.Second, applicationOverQuota)
			c.activity("n1").ClearQuotaAlerts(func(application string, _ Failure) bool { return application == "shop" })
			c.becomes(11*time.Second, "")
			c.restartAll("")
		}
	})
}

func TestFewDeadLettersMatterIfTheirRecipientKeepsFailing(t *testing.T) {
	for _, x := range []struct {
		recipients []uint32
		interval   time.Duration
		want       string
	}{
		{[]uint32{1, 2, 3, 4}, 24 * time.Hour, ""},
		{[]uint32{1, 1}, time.Minute, ""},
		{[]uint32{1, 1, 1}, time.Minute, deadLetters},
		{[]uint32{1, 2, 1}, 24 * time.Hour, deadLetters},
	} {
		inCluster(t, "n1 n2", func(c *testCluster) {
			for i, recipient := range x.recipients {
				since := time.Now().Add(-time.Duration(i) * x.interval)
				c.deadLetters = append(c.deadLetters, DeadLetter{Application: "client:10.0.0.7", Routine: true, Recipients: []uint32{recipient}, Since: since})
			}
			c.addDeadLetters(0, "", "")
			c.restartAll(x.want)
		})
	}
}

func TestFaultOfANodeDoesNotEndWhenAllNodesFail(t *testing.T) {
	const reply = "451 4.4.3 No answer"
	for cause, failure := range map[string]*mailflow.Failure{
		"router smarthost":     {Error: "routing", Reply: reply, Source: "DNS resolver", Queued: true, Local: true},
		"next hop hop.example": {Error: "greeting", Reply: reply, Source: "next hop hop.example", Queued: true},
	} {
		inCluster(t, "n1 n2 n3", func(c *testCluster) {
			n := c.running["n2"]
			n.page = gauge("quorumta_delivery_delegated_seconds", `{cause="`+cause+`",reason="`+reply+`"}`)
			c.becomes(20*time.Second, nodeCannotDeliver)
			n.page = gauge("quorumta_queue_messages", `{state="due"}`)
			n.o.Flow.Add(mailflow.Result{Router: "smarthost", Failure: failure}, time.Now())
			c.stays(2*time.Minute, nodeCannotDeliver)
			c.addResults("shop", time.Now(), time.Second, &mailflow.Failure{Reply: "451 4.3.0 No", Local: true})
			c.becomes(70*time.Second, mailFails+" "+nodeCannotDeliver)
			c.restartAll(mailFails + " " + nodeCannotDeliver)
			c.addResults("shop", time.Now(), time.Second, nil)
			c.running["n2"].sites = workingHop()
			c.becomes(30*time.Second, "")
			// One node is late to notice the repair.
			c.running["n3"].page = gauge("quorumta_delivery_delegated_seconds", `{cause="`+cause+`"}`)
			c.stays(time.Minute, "")
		})
	}
}
