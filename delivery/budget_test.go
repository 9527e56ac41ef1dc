package delivery

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/failures"
	"quorumta/delivery/retry"
	"quorumta/internal/testenv"
	"quorumta/queue"
	"quorumta/queue/intake"
	"quorumta/queue/query"
	"quorumta/smtp/smtptest"
)

// withFailingHop runs f with three nodes whose smarthost has accepted some mail, and has just begun to fail.
func withFailingHop(t *testing.T, failure smtptest.Failure, f func(*testing.T, *incident)) {
	testenv.SkipIfShort(t, "runs several clusters")
	t.Run(fmt.Sprint(failure.Step, " ", failure.Reply), func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			x := generateIncident(4)
			x.Failure = failure
			x.start(t)
			for i := range 12 {
				x.send(fmt.Sprint("earlier", i))
			}
			time.Sleep(10 * time.Second)
			x.sent = nil
			x.hop.SetFailure(failure)
			f(t, x)
		})
	})
}

func TestOutageBudgetDoesNotDependOnTheQueue(t *testing.T) {
	for step, reply := range map[smtptest.SessionStep]string{smtptest.StepMail: "451 No", smtptest.StepRcpt: relayDenied, smtptest.StepFinalDot: "554 No"} {
		withFailingHop(t, smtptest.Failure{Scope: smtptest.WholeHop, Step: step, Reply: reply}, func(t *testing.T, x *incident) {
			for i := range 40 {
				x.traffic.Senders = append(x.traffic.Senders, fmt.Sprintf("app%d@corp.example", i))
				x.traffic.Domains = append(x.traffic.Domains, fmt.Sprintf("other%d.example", i))
			}
			for i := range 120 {
				x.send(fmt.Sprint("user", i))
				if i >= 60 {
					time.Sleep(10 * time.Second)
				}
			}
			if extra := x.hop.Cost().Rejections - len(x.sent); extra > 60 {
				t.Errorf("%d extra refusals in ten minutes, want at most 60", extra)
			}
			x.hop.ClearFailure()
			x.send("after")
			time.Sleep(10 * time.Second)
			if missing := x.missing(); len(missing) > 0 {
				t.Errorf("%d messages still wait after new mail was accepted", len(missing))
			}
		})
	}
}

func TestDeliveryByAnotherNodeEndsTheWait(t *testing.T) {
	testenv.SkipIfShort(t, "simulates two nodes")
	synctest.Test(t, func(t *testing.T) {
		var nodes [2]*testNode
		var tables [2]*failures.Table
		for i := range tables {
			tables[i] = failures.New(failures.Options{
				Name: fmt.Sprint(i), OtherMembers: func() []string { return []string{"other"} },
				Send: func(ctx context.Context, _ string, b failures.Batch) (failures.Batch, error) {
					return tables[1-i].HandleBatch(ctx, b)
				},
			})
		}
		for i := range nodes {
			nodes[i] = open(t, func(o *Options) { o.Failures = tables[i] })
			nodes[i].smarthost().reply = always("RCPT", relayDenied)
			nodes[i].submitTo(6, "else.example")
		}
		time.Sleep(6 * time.Minute)
		for _, h := range nodes {
			h.remote("smarthost.example").change(func(r *remote) { r.reply = nil })
		}
		nodes[0].submit(nil, "new@else.example")
		time.Sleep(5 * time.Second)
		eachOnce(t, 6, nodes[1].remote("smarthost.example"))
	})
}

func TestIsolatedDeferralsOnAQuietHopAreTriedOncePerNode(t *testing.T) {
	for _, reply := range []string{"451 No", "450 4.1.2 Recipient address rejected: Domain not found"} {
		failure := smtptest.Failure{Scope: smtptest.OneDomain, Subject: "typo.example", Step: smtptest.StepRcpt, Reply: reply}
		withFailingHop(t, failure, func(t *testing.T, x *incident) {
			x.node.rules(func(r *Rules) { r.Retry = every(t, 2*time.Minute, time.Hour) })
			for i := range 3 {
				x.node.submit(func(s *intake.Submission) { s.Envelope.From = address("app@corp.example") }, fmt.Sprint(i, "@typo.example"))
			}
			time.Sleep(3 * time.Minute)
			if got := x.hop.Cost().Rejections; got > 3*(3+1) {
				t.Errorf("%d refusals, want one per message and node, and one scheduled retry", got)
			}
		})
	}
}

func TestFourVerdictsOnTheContentAreNoOutage(t *testing.T) {
	failure := smtptest.Failure{Scope: smtptest.OneDomain, Subject: "bank.example", Step: smtptest.StepFinalDot, Reply: "554 5.7.1 Spam"}
	withFailingHop(t, failure, func(t *testing.T, x *incident) {
		x.node.rules(func(r *Rules) { r.Retry = every(t, time.Minute, time.Hour) })
		for i := range 3 {
			x.node.submit(nil, fmt.Sprint(i, "@bank.example"))
		}
		id := x.node.submit(nil, "last@bank.example")
		time.Sleep(loneBounce)
		if got := x.hop.Cost().Transmissions; got > 4*3 || !strings.Contains(x.node.history(id), "failed") {
			t.Errorf("%d transmissions; history: %s", got, x.node.history(id))
		}
	})
	withSmarthost(t, "restart", func(t *testing.T, h *smarthost) {
		h.set(rejecting(".", "bank", failure.Reply))
		h.send(4, "app", "u#@bank.example")
		for range 4 {
			h.expect(0, 0, false)
			h.restart()
			time.Sleep(loneBounce / 4)
		}
		h.expect(0, 4, false)
		if got := len(h.remote("hop.example").got()) - 4; got > 4*3 {
			t.Errorf("%d transmissions, want at most 3 for each message", got)
		}
	})
}

func TestRestartTellsOldDeferralsFromAnOutage(t *testing.T) {
	for _, reply := range []string{"451 No", "450 4.1.2 Recipient address rejected: Domain not found"} {
		withSmarthost(t, "mistyped domains, "+reply, func(t *testing.T, h *smarthost) {
			h.set(rejecting("RCPT", "typo", reply))
			for i := range 12 {
				h.send(1, "app", fmt.Sprintf("u@typo%d.example", i))
				h.send(5, "app", "u@d#.example")
			}
			h.restart()
			time.Sleep(2 * time.Minute)
			h.expect(60, 0, false)
		})
		withSmarthost(t, "outage, "+reply, func(t *testing.T, h *smarthost) {
			h.set(rejecting("RCPT", "", reply))
			h.send(12, "app", "u@d#.example")
			h.restart()
			time.Sleep(2 * time.Minute)
			h.expect(0, 0, true)
			h.set(nil)
			time.Sleep(afterShortOutage)
			h.expect(12, 0, false)
		})
	}
}

func TestRepairEndsTheImmediateBouncing(t *testing.T) {
	testenv.SkipIfShort(t, "simulates an hour")
	for name, repair := range map[string]func(*testNode){
		"nothing": func(*testNode) {},
		"retry":   func(h *testNode) { h.delivery.RetryPastCutoff() },
		"reload":  func(h *testNode) { h.rules(func(*Rules) {}) },
		"check":   func(h *testNode) { h.delivery.RecordReachable(h.delivery.sites.All()[0].Hosts()) },
		"resend": func(h *testNode) {
			resend := queue.BulkResend{Query: query.RetainedQuery{Only: query.FailedRecipients}, By: "operator"}
			if err := h.ResendAll(context.Background(), resend, nil, func(queue.ResendEffect) {}); err != nil {
				h.t.Fatal(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := openQueue(t, queue.Options{
					Log: slog.New(slog.DiscardHandler), Retention: func() queue.Retention { return queue.Retention{Failed: time.Hour} },
				}, func(o *Options) {
					o.Limits.MaxJobWait = time.Minute
					o.Retry = ruled(t, retry.Options{}, retry.Step{Letter: 'F', Cutoff: 5 * time.Minute, Interval: time.Hour, Factor: 1})
				})
				hop := h.smarthost()
				hop.refuse = true
				h.submit(func(s *intake.Submission) { s.OwnClient = true }, "old@else.example")
				h.waitEmpty()
				time.Sleep(10 * time.Second)
				hop.change(func(r *remote) { r.refuse = false })
				repair(h)
				time.Sleep(3 * time.Second)
				id := h.submit(nil, "new@else.example")
				time.Sleep(3 * time.Second)
				if got := h.history(id); strings.Contains(got, "delivered") != (name != "nothing") {
					t.Errorf("history: %s", got)
				}
			})
		})
	}
}
