package alert

import (
	"strings"
	"testing"
	"time"

	"quorumta/admin/api"
	"quorumta/telemetry/mailflow"
)

const hopKey = "hop.example:25"

// hopAfter returns a smarthost whose last three recipients have just got a reply.
func hopAfter(kind, reply string) []api.Site {
	now := api.Time{Time: time.Now()}
	return []api.Site{{Key: hopKey, Hosts: []string{"hop.example"}, Recent: &api.SiteOutcomes{
		Configured: true, Undelivered: 3, Since: &now,
		Replies: []api.SiteReply{{Error: kind, Reply: reply, Summary: reply, At: now}},
	}}}
}

// failingHop is like hopAfter for a smarthost that delivery has found to be failing.
func failingHop(kind, reply string) []api.Site {
	sites := hopAfter(kind, reply)
	sites[0].FailingSince = sites[0].Recent.Since
	sites[0].Reason = "hop.example: " + reply
	return sites
}

// workingHop returns a smarthost that has just accepted a message.
func workingHop() []api.Site {
	return []api.Site{{Key: hopKey, Hosts: []string{"hop.example"}, Recent: &api.SiteOutcomes{Configured: true, DeliveredAt: &api.Time{Time: time.Now()}}}}
}

// gauge returns a metrics page on which a gauge has the value 1.
func gauge(name, labels string) string { return "# TYPE " + name + " gauge\n" + name + labels + " 1\n" }

func TestOnlyADeliveryEndsAnOutage(t *testing.T) {
	for _, nodes := range []string{"n1", "n1 n2 n3"} {
		for _, x := range []struct{ name, kind, reply, advice string }{
			{nextHopDefers, "recipient", "451 4.3.0 Database down", "queue retry"},
			{nextHopRefuses, "auth_failed", "535 5.7.8 Password expired", "password"},
			{nextHopDown, "refused", "connection refused", "running"},
		} {
			inCluster(t, nodes, func(c *testCluster) {
				start := time.Now()
				sites := failingHop(x.kind, x.reply)
				sites[0].Recent.Refusing = x.name != nextHopDown
				c.running["n1"].sites = sites
				c.backlog = []api.DomainBacklog{{Deferred: 3, Host: "hop.example", Error: x.kind, Reply: x.reply}}
				c.stays(15*time.Second, "")
				c.becomes(55*time.Second, x.name)
				c.restartAll(x.name)
				c.stays(2*time.Minute, x.name)
				if a := c.first(); a.Subject != hopKey || a.Reply != x.reply ||
					!a.Since.Equal(start) || !strings.Contains(a.Action, x.advice) || !a.Unconfirmed {
					c.t.Errorf("problem = %+v", a)
				}
				c.running["n1"].sites = workingHop()
				c.becomes(10*time.Second, "")
				c.restartAll("")
			})
		}
	}
}

// An idle node remembers a refusal until its next attempt, which can take as long as a connection timeout.
func TestRepairedRefusalDoesNotReturn(t *testing.T) {
	inCluster(t, "n1 n2", func(c *testCluster) {
		const key = hopKey + " smarthost verify"
		const reply = "535 5.7.8 login as @: Password expired"
		refused := hopAfter("auth_failed", reply)
		refused[0].Key = key
		refused[0].FailingSince = &api.Time{Time: time.Now()}
		refused[0].Reason = "hop.example: " + reply
		refused[0].Recent.Refusing = true
		c.wait(time.Minute)
		working := workingHop()
		working[0].Key = key
		c.running["n1"].sites = refused
		c.running["n2"].sites = working
		c.stays(45*time.Second, "")
		c.wait(30 * time.Second) // its mail is still waiting, so the problem is real
		if a := c.first(); a.Notice || a.Subject != key || a.Reply != "535 5.7.8 Password expired" || strings.Contains(a.Summary, "verify") {
			c.t.Errorf("problem = %+v", a)
		}
	})
}

// A node that was down meanwhile must not bring the alert back.
func TestOutageEndsWhenItsMailIsGone(t *testing.T) {
	inCluster(t, "n1 n2 n3", func(c *testCluster) {
		c.running["n2"].sites = failingHop("recipient", "451 No")
		c.becomes(70*time.Second, nextHopDefers)
		c.stop("n3")
		c.running["n2"].sites = nil
		c.becomes(time.Minute, "")
		c.start("n3")
		c.stays(time.Minute, "")
	})
}

func TestOrdinaryFailuresAreNotices(t *testing.T) {
	for _, configured := range []bool{true, false} {
		inCluster(t, "n1 n2", func(c *testCluster) {
			sites := hopAfter("recipient", "550 5.1.1 ann@x.example\r\nunknown")
			sites[0].Recent.Configured = configured
			sites[0].Recent.Replies[0].Ordinary = configured
			c.running["n2"].sites = sites
			c.stays(3*time.Minute, "")
			if a := c.first(); !a.Notice || a.Reply != "550 5.1.1 @ unknown" {
				c.t.Errorf("problem = %+v", a)
			}
		})
	}
}

func TestNextHopAlertCountsQueuedMessages(t *testing.T) {
	inCluster(t, "n1 n2", func(c *testCluster) {
		for _, n := range c.running {
			n.sites = failingHop("refused", "connection refused")
			n.page = gauge("quorumta_queue_messages", `{state="due"}`) +
				"quorumta_queue_messages{state=\"deferred\"} 20\nquorumta_queue_messages{state=\"held\"} 7\n"
		}
		c.becomes(70*time.Second, nextHopDown)
		if a := c.running["n1"].Alerts()[0]; !strings.HasPrefix(a.Action, "42 messages are waiting") {
			c.t.Errorf("notified alert = %+v", a)
		}
		if a := c.first(); strings.Contains(a.Action, "42") {
			c.t.Errorf("the status has the size of the whole queue beside the exact amount: %+v", a)
		}
	})
}

func TestMailThatCannotBeSignedIsListed(t *testing.T) {
	inCluster(t, "n1 n2", func(c *testCluster) {
		c.running["n2"].page = gauge("quorumta_queue_messages", `{state="deferred"}`)
		c.backlog = []api.DomainBacklog{{Deferred: 1, Error: "routing"}, {Deferred: 1, Error: "internal", Reply: "451 4.3.0 the signing key is missing"}}
		c.stays(90*time.Second, "")
		if a := c.first(); a.Name != mailBlocked || !strings.Contains(a.Reply, "signing key") {
			c.t.Errorf("problem = %+v", a)
		}
	})
}

// One message is too few for an alert, but mail is not flowing while the relay cannot route it.
func TestVerdictNamesARouterThatFails(t *testing.T) {
	const noHost = "451 4.3.5 no host of router smarthost exists; fix its configuration"
	const deferred = "Mail to else.example is deferred: router smarthost cannot route it"
	ours := mailflow.Failure{Error: "routing", Reply: noHost, Source: "router smarthost", Queued: true, Local: true}
	theirs := mailflow.Failure{Error: "routing", Reply: "451 4.4.3 DNS failure for else.example", Queued: true}
	for _, x := range []struct {
		name    string
		failure mailflow.Failure
		// repair must bring back the usual verdict.
		repair func(c *testCluster)
		want   string
	}{
		{"other mail passes", ours, func(c *testCluster) { c.routeOne("n3", "other.example", nil) }, deferred},
		{"the mail leaves the queue", ours, func(c *testCluster) { c.backlog = nil }, deferred},
		{"the domain is at fault", theirs, func(*testCluster) {}, api.VerdictFlowing},
	} {
		t.Run(x.name, func(t *testing.T) {
			inCluster(t, "n1 n2 n3", func(c *testCluster) {
				c.backlog = []api.DomainBacklog{
					{Domain: "broken.example", Deferred: 9, Error: "routing"},
					{Domain: "else.example", Deferred: 1, Error: "routing"},
				}
				c.routeOne("n2", "else.example", &x.failure)
				c.restartAll("")
				c.running["n2"].page = gauge("quorumta_queue_messages", `{state="deferred"}`)
				c.stays(3*time.Minute, "")
				if got := c.verdict(); got != x.want {
					c.t.Errorf("verdict = %q, want %q", got, x.want)
				}
				x.repair(c)
				c.stays(30*time.Second, "")
				if got := c.verdict(); got != api.VerdictFlowing {
					c.t.Errorf("after the repair, verdict = %q", got)
				}
			})
		})
	}
}

// The notice notifies nobody, so it must not count as the announcement of dead letters. Its reply could quote a message.
func TestFailingRouterNeitherHidesDeadLettersNorQuotesMail(t *testing.T) {
	inCluster(t, "n1 n2", func(c *testCluster) {
		const reply = "451 4.3.5 router smarthost: no such key: confidential"
		c.running["n2"].page = gauge("quorumta_queue_messages", `{state="deferred"}`)
		c.backlog = []api.DomainBacklog{{Domain: "else.example", Deferred: 1, Error: "routing"}}
		c.routeOne("n2", "else.example", &mailflow.Failure{Error: "routing", Reply: reply, Queued: true, Local: true})
		c.stays(time.Minute, "")
		if a := c.first(); a.Impact == "" || strings.Contains(a.Summary+a.Reply, "confidential") {
			c.t.Errorf("problem = %+v, want an impact without the reply's text", a)
		}
		for i, cause := range []string{reply, "connection refused"} {
			c.addDeadLetters(10<<(2*i), "shop", cause)
			before := c.first().Revision
			c.addDeadLetters(20<<(2*i), "shop", cause)
			if a := c.first(); a.Name != deadLetters || a.Revision != before+1 {
				c.t.Errorf("problem = %+v, want revision %d for %q", a, before+1, cause)
			}
		}
	})
}

// routeOne records on a node the result of one message of the router smarthost. failure is nil for a success.
func (c *testCluster) routeOne(node, domain string, failure *mailflow.Failure) {
	m := mailflow.Mail{Router: "smarthost", Domain: domain}
	c.running[node].o.Flow.Add(mailflow.Result{Mail: m, Message: domain, Failure: failure}, time.Now())
}

func TestQueueAlertSurvivesAFailover(t *testing.T) {
	inCluster(t, "n1 n2 n3", func(c *testCluster) {
		const name = "QuorumtaMessageQuarantined"
		page := gauge("quorumta_queue_quarantined", "")
		c.running["n1"].page = page
		c.becomes(20*time.Second, name)
		before := c.first()
		c.stop("n1")
		c.stays(15*time.Second, name)
		c.running["n2"].page = page
		c.stays(time.Minute, name)
		c.start("n1")
		c.stays(time.Minute, name)
		if a := c.first(); a.ID != before.ID || !a.Since.Equal(before.Since.Time) {
			c.t.Errorf("%+v has become %+v", before, a)
		}
		c.running["n2"].page = ""
		c.becomes(20*time.Second, "")
	})
}

func TestFaultOfANodeLastsUntilItDelivers(t *testing.T) {
	inCluster(t, "n1 n2 n3", func(c *testCluster) {
		c.running["n2"].page = gauge("quorumta_delivery_delegated_seconds", `{cause="next hop hop.example",reason="554 No"}`)
		c.becomes(20*time.Second, nodeCannotDeliver)
		c.restartAll(nodeCannotDeliver)
		c.running["n1"].sites = workingHop()
		c.stays(2*time.Minute, nodeCannotDeliver)
		c.running["n2"].sites = workingHop()
		c.becomes(10*time.Second, "")
	})
}

// A restarted node has never seen the dead member, and so takes its absence for planned.
func TestDeadMemberIsReportedUntilItReturns(t *testing.T) {
	inCluster(t, "n1 n2 n3", func(c *testCluster) {
		c.crashed["n3"] = true
		c.stop("n3")
		c.becomes(4*time.Second, nodeDown)
		c.crashed["n3"] = false
		c.restartAll(nodeDown)
		c.start("n3")
		c.becomes(8*time.Second, "")
	})
}

func TestQuotaAlertEndsWithMailOnAnyNode(t *testing.T) {
	inCluster(t, "n1 n2 n3", func(c *testCluster) {
		c.activity("n2").RecordRateLimited("billing", Failure{Rate: "hourly", Reply: "450 4.7.1 Too much", LoggedIn: true})
		c.becomes(6*time.Second, applicationOverQuota)
		c.activity("n3").RecordAccepted("shop", "", "")
		c.restartAll(applicationOverQuota)
		if a := c.first(); a.Subject != "billing" || !strings.Contains(a.Summary, "hourly") || a.Reply != "450 4.7.1 Too much" {
			c.t.Errorf("problem = %+v", a)
		}
		if advice := c.first().Action; !strings.Contains(advice, "stolen") || !strings.Contains(advice, "rate reset") {
			c.t.Errorf("advice = %q", advice)
		}
		c.activity("n3").RecordAccepted("billing", "", "")
		c.becomes(11*time.Second, "")
	})
}

func TestOnlyKnownClientsRaiseALoginAlert(t *testing.T) {
	inCluster(t, "n1 n2 n3", func(c *testCluster) {
		fail := func(user, client string) {
			for _, name := range c.names {
				c.activity(name).RecordLoginFailure(LoginCredential(user), Failure{Client: client, Reply: "535 No"}, user != "app")
				c.wait(time.Second)
			}
		}
		c.activity("n1").RecordAccepted("billing", LoginCredential("app"), "192.0.2.1")
		c.wait(10 * time.Second)
		fail("app", "203.0.113.9")
		fail("a-password", "192.0.2.1")
		c.stays(time.Minute, "")
		fail("app", "192.0.2.1")
		c.activity("n2").RecordLogin(LoginCredential("app"))
		c.stays(time.Minute, "")
		fail("app", "192.0.2.1")
		c.becomes(30*time.Second, applicationCannotLogIn)
		c.restartAll(applicationCannotLogIn)
		if a := c.first(); a.Subject != "billing" {
			c.t.Errorf("problem = %+v", a)
		}
		c.activity("n3").RecordLogin(LoginCredential("app"))
		c.becomes(11*time.Second, "")
	})
}

func TestSilenceIsMeasuredAcrossNodesAndRestarts(t *testing.T) {
	inCluster(t, "n1 n2 n3", func(c *testCluster) {
		c.expected = map[string]time.Duration{"backup": 2 * time.Minute}
		for _, name := range c.names {
			c.restartAll("")
			c.activity(name).RecordAccepted("backup", "", "")
		}
		c.restartAll("")
		c.becomes(45*time.Second, applicationSilent)
		c.restartAll(applicationSilent)
		c.activity("n2").RecordAccepted("backup", "", "")
		c.becomes(11*time.Second, "")
	})
}

func TestRepairedProblemAsksForNoAction(t *testing.T) {
	const logins = "# TYPE quorumta_login_attempts_total counter\nquorumta_login_attempts_total"
	for broken, repair := range map[string]string{
		gauge("quorumta_raft_rolled_back", `{shard="2"}`) + gauge("quorumta_raft_voting", `{shard="1"}`): `quorumta_raft_voting{shard="2"} 1`,
		gauge("quorumta_raft_disk_full_total", "") +
			gauge("quorumta_raft_disk_reserve_bytes", ""): "# TYPE quorumta_raft_disk_free_bytes gauge\nquorumta_raft_disk_free_bytes 9",
		logins +
			"{login=\"users\",result=\"error\"} 1\n": `quorumta_login_attempts_total{login="users",result="accepted"} 1`,
	} {
		w := watch(t)
		w.after(0, "")
		w.after(evalInterval, broken)
		if w.after(2*time.Minute, broken) == "" {
			t.Errorf("no alert for %s", broken)
		}
		got := w.after(evalInterval, broken+repair+"\n")
		if list := w.Problems(); got != "" || len(list) != 1 || list[0].Action != "No action is needed." {
			t.Errorf("problems after %s = %+v, want one notice", repair, list)
		}
	}
}

func TestIdentityIgnoresRepliesButNotNodes(t *testing.T) {
	w := watch(t)
	for _, reason := range []string{"timeout", "refused"} {
		w.after(evalInterval, gauge("quorumta_delivery_delegated_seconds", `{cause="signing",reason="`+reason+`"}`))
	}
	if n := strings.Count(w.log.String(), nodeCannotDeliver); n != 1 || w.Alerts()[0].Reply != "refused" {
		t.Errorf("%+v was logged %d times, want once", w.Alerts(), n)
	}
}

func TestOutageQuotesTheNodeThatFailedLast(t *testing.T) {
	inCluster(t, "n1 n2 n3", func(c *testCluster) {
		const suspended = "554 5.7.1 Account suspended"
		for _, n := range c.running {
			n.sites = failingHop("recipient", "451 4.3.0 Temporary system problem")
		}
		c.becomes(70*time.Second, nextHopDefers)
		before := c.first()
		c.running["n2"].sites = failingHop("recipient", suspended)
		c.wait(10 * time.Second)
		if a := c.first(); a.Reply != suspended || a.ID != before.ID || !a.Since.Equal(before.Since.Time) {
			c.t.Errorf("%+v has become %+v", before, a)
		}
	})
}

func TestNodeThatRefusesClientsSaysSo(t *testing.T) {
	for shortage, name := range map[Shortage]string{{Memory: true, Withdrawn: true}: memoryLow, {Descriptors: true}: descriptorsLow} {
		inCluster(t, "n1 n2", func(c *testCluster) {
			n := c.running["n2"]
			n.shortage = shortage
			n.page = gauge(ruleNamed(name).When.Metric, "")
			if shortage.Withdrawn {
				n.page += gauge("quorumta_not_ready", `{reason="overloaded"}`)
			}
			c.stays(10*time.Second, "")
			verdict := c.verdict()
			c.becomes(30*time.Second, name)
			c.stays(3*time.Minute, name)
			if a := c.first(); !strings.Contains(verdict, "n2 is refusing new clients") || a.Summary != verdict || a.Critical == shortage.Withdrawn {
				c.t.Errorf("verdict = %q, problem = %+v", verdict, a)
			}
			n.shortage = Shortage{}
			n.page = ""
			c.becomes(25*time.Second, "")
		})
	}
}
