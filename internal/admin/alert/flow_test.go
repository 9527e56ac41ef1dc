package alert

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"quorumta/internal/admin/api"
	"quorumta/internal/mailflow"
	"quorumta/mail"
)

// deliver spreads results of an application over the nodes, one per second. failure is nil for successes.
func (c *testCluster) deliver(count int, application string, failure *mailflow.Failure) {
	for i := range count {
		id := fmt.Sprint(time.Now().Unix())
		c.running[c.names[i%len(c.names)]].o.Flow.Add(mailflow.Result{
			Mail: mailflow.Mail{Application: application, Sender: application}, Message: id, To: mail.Address{Local: id}, Failure: failure,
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
		c.deliver(70, "billing", &mailflow.Failure{Reply: "connection refused", Site: hopKey})
		c.stays(2*time.Minute, nextHostAway)
		n.sites = workingHop()
		c.becomes(15*time.Second, "")
		c.stays(2*time.Minute, "")
	})
}

// addDeadLetters adds dead letters that expire in half an hour, and waits until the nodes know of them.
func (c *testCluster) addDeadLetters(count int, application, reply string) {
	for range count {
		c.deadLetters = append(c.deadLetters, DeadLetter{
			Application: application, Reply: reply, Everyday: strings.Contains(reply, "5.1.1"), Since: time.Now(), Expires: time.Now().Add(30 * time.Minute),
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
			c.activity("n1").Accepted(application, Login("ann"), "192.0.2.1")
			c.wait(time.Second)
			c.activity("n1").LoginFailed(Login("ann"), Failure{Client: "192.0.2.1"}, true)
			c.becomes(loneFailureDelay+time.Minute, want)
		})
	}
}

func TestManyQuotaAlertsHideNoNewOne(t *testing.T) {
	inCluster(t, "n1", func(c *testCluster) {
		for i := range maxFailingRecords + 1 {
			c.activity("n1").Limited(fmt.Sprint("app", i), Failure{})
			c.wait(time.Second)
		}
		if got := len(c.running["n1"].All()); got != maxFailingRecords+1 {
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
