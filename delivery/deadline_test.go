package delivery

import (
	"context"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/limit"
	"quorumta/delivery/retry"
	"quorumta/delivery/route"
	"quorumta/delivery/suspension"
	"quorumta/dns"
	"quorumta/internal/testenv"
	"quorumta/mail"
	"quorumta/queue/intake"
)

// deliverBy returns an option that sets a DELIVERBY deadline relative to now.
func deliverBy(left time.Duration, back, trace bool) func(*intake.Submission) {
	return func(s *intake.Submission) {
		s.Envelope.DeliverBy = mail.DeliverBy{At: time.Now().Add(left).UTC().Truncate(time.Millisecond), Return: back, Trace: trace}
	}
}

// checkElapsed checks that the time since began is at least want and at most 11 seconds more.
func checkElapsed(t *testing.T, desc string, start time.Time, want time.Duration) {
	t.Helper()
	if got := time.Since(start); got < want || got > want+11*time.Second {
		t.Errorf("%s after %v, want %v", desc, got, want)
	}
}

// unless answers commands that start with prefix with reply until free is set.
func unless(free *atomic.Bool, prefix, reply string) func(string) string {
	always := always(prefix, reply)
	return func(line string) string {
		if free.Load() {
			return ""
		}
		return always(line)
	}
}

// deadlines holds scenarios in which mail for a.example waits, each for a different reason, until free is
// called.
var deadlines = map[string]struct {
	options func(*Options)
	wait    func(*testNode, *remote) (free func())
	// back and told are the expected histories for a 20-minute deadline in by-mode R (return) and N (notify).
	back, reported string
}{
	"deferred": {
		wait: func(_ *testNode, a *remote) func() {
			var free atomic.Bool
			a.reply = unless(&free, "RCPT", "450 4.2.0 not now")
			return func() { free.Store(true) }
		},
		back:     "accepted claimed[0] deferred[0] 450 claimed[0] deferred[0] 450 expired[0] 450",
		reported: "accepted claimed[0] deferred[0] 450 claimed[0] deferred[0] 450 warned[0] claimed[0] deferred[0] 450 claimed[0] deferred[0] 450 claimed[0] delivered[0]",
	},
	"suspended": {
		wait: func(h *testNode, _ *remote) func() {
			h.suspend(suspension.SubjectDomain, "a.example")
			return func() { h.resume(suspension.SubjectDomain, "a.example") }
		},
		back:     "accepted expired[0] 0",
		reported: "accepted warned[0] claimed[0] delivered[0]",
	},
	"behind others": {
		options: func(o *Options) {
			o.Sites.SMTP.Timeouts.Rcpt = 2 * time.Hour
			o.Rules.SiteLimits = func(limit.Destination) (site, address *limit.Rule) { return &limit.Rule{Name: "one", PerNode: 1}, nil }
		},
		wait: func(h *testNode, a *remote) func() {
			var free atomic.Bool
			a.reply = unless(&free, "RCPT", "wait")
			h.submit(func(s *intake.Submission) { s.Envelope.From = mail.Address{} }, "first@a.example")
			h.waitFor("the only connection is in use", func() bool { return h.delivery.activeQueue.Load().Workers == 1 })
			time.Sleep(time.Second) // of virtual time
			return func() {
				free.Store(true)
				a.change(func(a *remote) {
					for _, c := range a.conns {
						_ = c.Close()
					}
				})
			}
		},
		back:     "accepted expired[0] 0",
		reported: "accepted warned[0] claimed[0] delivered[0]",
	},
}

// In by-mode R, a message is bounced at its deadline whatever it is waiting for, and the DSN says so (RFC
// 2852).
func TestDeliverByReturnModeBouncesAtDeadline(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	for name, c := range deadlines {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := open(t, c.options)
				a, sender := h.remote("a.example"), h.remote("sender.example")
				a.ehlo = []string{"DELIVERBY"}
				free := c.wait(h, a)
				start := time.Now()
				id := h.submit(deliverBy(20*time.Minute, true, false), "1@a.example")
				time.Sleep(time.Minute) // of virtual time
				if cause, _ := h.delivery.Explain(id); len(cause) != 1 ||
					!cause[0].Expires.Round(time.Second).Equal(start.Add(20*time.Minute).Round(time.Second)) {
					t.Errorf("Explain() = %+v, want expiry after 20 minutes", cause)
				}
				h.waitFor("the report", func() bool { return len(sender.got()) > 0 })
				checkElapsed(t, "it is back", start, 20*time.Minute)
				if story := h.history(id); story != c.back {
					t.Errorf("history = %s\nwant %s", story, c.back)
				}
				text := sender.got()[0].content
				for _, want := range []string{
					"Status: 5.4.7\r\n", "Action: failed\r\n",
					"Deliver-By-Date: " + start.Add(20*time.Minute).UTC().Format("Mon, 02 Jan 2006 15:04:05 -0700") + "\r\n",
				} {
					if !strings.Contains(text, want) {
						t.Errorf("%s is missing from the DSN:\n%s", want, text)
					}
				}
				free()
			})
		})
	}
}

// In by-mode N, the sender gets one delay warning at the deadline, and the message is still delivered (RFC
// 2852).
func TestDeliverByNotifyModeWarnsAtDeadline(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	for name, c := range deadlines {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := open(t, c.options)
				a, sender := h.remote("a.example"), h.remote("sender.example")
				a.ehlo = []string{"DELIVERBY"}
				free := c.wait(h, a)
				start := time.Now()
				id := h.submit(deliverBy(20*time.Minute, false, false), "1@a.example")
				time.Sleep(time.Minute) // of virtual time
				if cause, _ := h.delivery.Explain(id); len(cause) != 1 ||
					!cause[0].Warns.Round(time.Second).Equal(start.Add(20*time.Minute).Round(time.Second)) {
					t.Errorf("Explain() = %+v, want a warning after 20 minutes", cause)
				}
				h.waitFor("the report", func() bool { return len(sender.got()) > 0 })
				checkElapsed(t, "the sender is told", start, 20*time.Minute)
				if text := sender.got()[0].content; !strings.Contains(text, "Status: 4.4.7\r\n") || !strings.Contains(text, "Action: delayed\r\n") {
					t.Errorf("want a delay warning with status 4.4.7, got:\n%s", text)
				}
				time.Sleep(time.Until(start.Add(36 * time.Minute))) // virtual time; several attempts and sweeps pass
				free()
				h.waitEmpty()
				if story := h.history(id); story != c.reported {
					t.Errorf("history = %s\nwant %s", story, c.reported)
				}
				if got := a.got(); !slices.ContainsFunc(got, func(l receivedMessage) bool { return strings.Contains(l.from, " BY=-") }) {
					t.Errorf("the next hop received %+v, want a negative BY parameter", got)
				}
				if n := len(sender.got()); n != 1 {
					t.Errorf("the sender received %d DSNs, want 1", n)
				}
			})
		})
	}
}

// A deadline warning respects NOTIFY, but is sent even for mail whose ordinary delay warnings are suppressed.
func TestDeadlineWarningRespectsNotify(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	synctest.Test(t, func(t *testing.T) {
		h := open(t, func(o *Options) { o.Rules.Warnings = retry.Warnings{time.Hour} })
		a, sender := h.remote("a.example"), h.remote("sender.example")
		a.reply = always("RCPT", "450 4.2.0 not now")
		deadline := deliverBy(10*time.Minute, false, false)
		h.submit(func(s *intake.Submission) {
			deadline(s)
			s.Envelope.Recipients[0].Notify = mail.NotifyFailure
		}, "1@a.example")
		h.submitContent("Precedence: bulk\r\nSubject: to be told\r\n\r\n", deadline, "2@a.example")
		time.Sleep(90 * time.Minute) // of virtual time
		got := sender.got()
		if len(got) != 1 || !strings.Contains(got[0].content, "Final-Recipient: rfc822; 2@a.example") {
			t.Errorf("got %d DSNs, want one for 2@a.example: %+v", len(got), got)
		}
	})
}

// A next hop with DELIVERBY gets the remaining time. By-mode R fails if the hop lacks DELIVERBY or requires
// more time. The sender gets a relay DSN if tracing was requested or the hop cannot honor the deadline.
func TestDeliverByDependsOnNextHopSupport(t *testing.T) {
	const delivered, failed = "accepted claimed[0] delivered[0]", "accepted claimed[0] failed[0] 550"
	for _, c := range []struct {
		ehlo        string
		left        time.Duration
		back, trace bool
		notify      mail.Notify
		want, story string // want matches the MAIL command
		reported    bool
	}{
		{"DELIVERBY", time.Hour, true, false, 0, ` BY=(\d+);R$`, delivered, false},
		{"DELIVERBY 60", time.Hour, false, false, 0, ` BY=(\d+);N$`, delivered, false},
		{"DELIVERBY 60", time.Hour, true, true, 0, ` BY=(\d+);RT$`, delivered, true},
		{"DELIVERBY 60", time.Hour, true, true, mail.NotifyNever, ` BY=(\d+);RT$`, delivered, false},
		{"DELIVERBY 7200", time.Hour, true, false, 0, "", failed, true},
		{"DELIVERBY 7200", time.Hour, false, false, 0, ` BY=(\d+);N$`, delivered, false},
		{"HELP", time.Hour, true, false, 0, "", failed, true},
		{"HELP", time.Hour, false, false, 0, `>$`, delivered, true},
		{"DSN", time.Hour, false, false, 0, `>$`, delivered, true},
		{"DSN", time.Hour, false, false, mail.NotifySuccess, `>$`, delivered, false},
		{"HELP", time.Hour, false, false, mail.NotifyFailure, `>$`, delivered, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := open(t, nil)
			a, sender := h.remote("a.example"), h.remote("sender.example")
			a.ehlo = []string{c.ehlo}
			deadline := deliverBy(c.left, c.back, c.trace)
			id := h.submit(func(s *intake.Submission) {
				deadline(s)
				s.Envelope.Recipients[0].Notify = c.notify
			}, "1@a.example")
			h.waitEmpty()
			if story := h.history(id); story != c.story {
				t.Errorf("%+v: history = %q, want %q", c, story, c.story)
			}
			got := a.got()
			if len(got) != min(len(c.want), 1) {
				t.Fatalf("%+v: %d messages arrived, want %d", c, len(got), min(len(c.want), 1))
			}
			if len(got) == 0 {
				if text := sender.got()[0].content; !strings.Contains(text, "Status: 5.4.7") {
					t.Errorf("%+v: want status 5.4.7 in the DSN: %s", c, text)
				}
				return
			}
			m := regexp.MustCompile(c.want).FindStringSubmatch(got[0].from)
			if m == nil {
				t.Fatalf("%+v: MAIL command %s does not match", c, got[0].from)
			}
			if len(m) > 1 && m[1] != "" {
				if n, err := strconv.Atoi(m[1]); err != nil || n < 3590 || n > 3600 {
					t.Errorf("%+v: MAIL command = %s, want a BY time of 3590 to 3600", c, got[0].from)
				}
			}
			reports := sender.got()
			if reported := len(reports) == 1 && strings.Contains(reports[0].content, "Action: relayed"); reported != c.reported {
				t.Errorf("%+v: DSNs = %+v, want a relay DSN: %t", c, reports, c.reported)
			}
		})
	}
}

// slowNames is a resolver that takes an hour for slow.example.
type slowNames struct{ *testNet }

func (n slowNames) LookupMX(ctx context.Context, domain string) ([]dns.MX, dns.Origin, error) {
	if domain == "slow.example" {
		time.Sleep(time.Hour) // of virtual time
	}
	return n.testNet.LookupMX(ctx, domain)
}

// A message that is past its deadline and waiting for a routing slot does not block other mail for its
// destination.
func TestPassedDeadlineDoesNotBlockOtherMail(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	synctest.Test(t, func(t *testing.T) {
		h := open(t, func(o *Options) { o.Limits.ConcurrentRoutings = 1 })
		table, err := route.New(route.Options{Hostname: "us.example", Resolver: slowNames{h.testNet}, Routers: []route.Router{{Name: "internet", MX: true}}})
		if err != nil {
			t.Fatal(err)
		}
		h.rules(func(r *Rules) { r.Router = table })
		a := h.remote("a.example")
		h.remote("slow.example")
		a.refuse = true
		h.submit(nil, "1@a.example")
		h.waitFor("the site to rest", func() bool {
			sites, _, _ := h.delivery.Sites()
			return len(sites) == 1 && !sites[0].Status().BackoffUntil.IsZero()
		})
		a.change(func(a *remote) { a.refuse = false })
		start := time.Now()
		h.submit(nil, "2@a.example")
		h.submit(deliverBy(2*time.Second, false, false), "3@a.example")
		h.waitFor("both to wait", func() bool { return h.delivery.activeQueue.Load().Waiting == 2 })
		h.submit(nil, "x@slow.example")
		h.waitFor("one to leave", func() bool { return len(a.got()) > 0 })
		if elapsed := time.Since(start); elapsed > time.Minute {
			t.Errorf("the first delivery took %v, want at most a minute", elapsed)
		}
	})
}
