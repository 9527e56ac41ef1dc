package delivery

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/egress"
	"quorumta/delivery/limit"
	"quorumta/delivery/route"
	"quorumta/delivery/suspension"
	"quorumta/internal/testenv"
	"quorumta/mail"
	"quorumta/queue/intake"
	"quorumta/queue/state"
)

// smarthost routes all mail to one configured host.
func (h *testNode) smarthost() *remote {
	h.rules(func(r *Rules) {
		r.Router = table(h.t, h.testNet, route.Router{Name: "smarthost", Hosts: [][]string{{"smarthost.example"}}})
	})
	return h.remote("smarthost.example")
}

// countHistories returns the number of messages whose history contains word.
func (h *testNode) countHistories(ids []mail.MessageID, word string) (n int) {
	for _, id := range ids {
		if strings.Contains(h.history(id), word) {
			n++
		}
	}
	return n
}

func TestNarrowRepliesDoNotDelayOtherMail(t *testing.T) {
	for _, c := range []struct{ command, reply string }{
		{"MAIL FROM:<bulk", `451 4.7.1 Ratelimit "from" exceeded`},
		{"MAIL FROM:<bulk", "421 4.7.0 Sender rate limit exceeded"},
		{"MAIL FROM:<bulk", "550 5.4.5 Daily SMTP relay limit exceeded for user"},
		{"RCPT TO:<busy", "450 4.7.1 <bulk@sender.example>: Sender address rejected: rate limit exceeded"},
		{"RCPT TO:<busy", "450 4.7.1 <busy@there.example>: Recipient address rejected: rate limit exceeded"},
		{"RCPT TO:<busy", "450 4.7.1 Rate limit exceeded"},
		{"RCPT TO:<busy", "421 Mailbox is busy, slow down"},
	} {
		t.Run(c.reply, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := open(t, nil)
				r := h.smarthost()
				r.reply = always(c.command, c.reply)
				var ids []mail.MessageID
				for range 20 {
					ids = append(ids, h.submit(func(s *intake.Submission) { s.Envelope.From = address("bulk@sender.example") }, "busy@there.example"))
				}
				time.Sleep(time.Second)
				h.submitMany(0, 5)
				time.Sleep(time.Second)
				eachOnce(t, 5, r)
				if n := h.countHistories(ids, "deferred"); n != 20 {
					t.Errorf("%d limited messages were deferred, want 20", n)
				}
			})
		})
	}
}

func TestUsedUpQuotaPausesTheRoute(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	for _, command := range []string{"MAIL", "RCPT", "DATA", "."} {
		t.Run(command, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := open(t, nil)
				r, end, refused := h.smarthost(), time.Now().Add(time.Hour), 0
				r.reply = func(line string) string {
					if !strings.HasPrefix(line, command) || time.Now().After(end) {
						return ""
					}
					r.change(func(*remote) { refused++ })
					return "550 5.4.5 Daily user sending quota exceeded"
				}
				h.submitMany(0, 100)
				time.Sleep(time.Until(end))
				r.change(func(r *remote) {
					if r.received = nil; refused > 50 { // the test server calls reply twice for RCPT
						t.Errorf("%d refusals within an hour, want at most 50", refused)
					}
				})
				h.waitEmpty()
				eachOnce(t, 100, r)
				if elapsed := time.Since(end); elapsed > 7*time.Minute {
					t.Errorf("delivery ended %v after the quota was reset, want at most 7m", elapsed)
				}
			})
		})
	}
}

// At a smarthost where we log in, the user whose quota is used up is our account.
func TestQuotaOfOurLoginPausesTheRoute(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	synctest.Test(t, func(t *testing.T) {
		login := egress.Login{User: "me@site.example", RequiredSecurity: egress.OverClear, Optional: true}
		h := openWithEgress(t, &egress.Settings{Logins: []egress.Login{login}}, nil)
		r, refused := h.smarthost(), 0
		r.toMail = func(string) string {
			r.change(func(*remote) { refused++ })
			return "550 User me@site.example has exceeded its 24-hour sending limit"
		}
		h.submitMany(0, 100)
		time.Sleep(time.Hour)
		r.change(func(r *remote) {
			if r.toMail = nil; refused == 0 || refused > 50 {
				t.Errorf("%d refusals within an hour, want 1 to 50", refused)
			}
		})
		h.waitEmpty()
		eachOnce(t, 100, r)
	})
}

func TestLimitPerSecondOnlySlowsDelivery(t *testing.T) {
	for _, reply := range []string{"454 Throttling failure: Maximum sending rate exceeded.", "550 5.7.0 Too many emails per second", "421 4.7.0 Too fast"} {
		t.Run(reply, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := open(t, nil)
				r := h.smarthost()
				var accepted []time.Time
				r.toMail = func(string) string {
					r.mu.Lock()
					defer r.mu.Unlock()
					if n := len(accepted); n >= 5 && time.Since(accepted[n-5]) < time.Second {
						return reply
					}
					accepted = append(accepted, time.Now())
					return "250 ok"
				}
				r.ehlo = []string{"8BITMIME"}
				h.submitMany(0, 100)
				time.Sleep(time.Minute)
				eachOnce(t, 100, r)
			})
		})
	}
}

// Other nodes may hold all the connections that the host allows.
func TestConnectionLimitOnOnlyConnectionIsRetriedSoon(t *testing.T) {
	for _, command := range []string{"EHLO", "MAIL", "DATA"} {
		synctest.Test(t, func(t *testing.T) {
			h := open(t, nil)
			r := h.remote("there.example")
			r.reply = times(2, command, "432 4.3.2 Concurrent connections limit exceeded")
			h.submitMany(0, 1)
			time.Sleep(30 * time.Second)
			eachOnce(t, 1, r)
		})
	}
}

func TestEndlessLimitStillExpiresMail(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	synctest.Test(t, func(t *testing.T) {
		h := open(t, func(o *Options) { o.Retry = every(t, 15*time.Minute, time.Hour) })
		h.remote("there.example").reply = always("MAIL", "450 4.7.1 rate limit exceeded")
		id := h.submit(nil, "1@there.example")
		time.Sleep(70 * time.Minute)
		if story := h.history(id); !strings.Contains(story, "expired") || strings.Count(story, "deferred") > 15 {
			t.Errorf("history = %q, want it to expire after at most 15 deferrals", story)
		}
	})
}

func TestMessageWithTooManyRecipientsIsSplit(t *testing.T) {
	for _, c := range []struct {
		command, reply string
		maximum        int
	}{
		{"DATA", "554 Transaction failed: Recipient count exceeds 50.", 50},
		{"DATA", "451 too many recipients", 7},
		{"RCPT", "550 5.5.3 Too many recipients", 25},
		{"RCPT", "421 too many recipients", 25},
		{"DATA", "554 too many recipients", 0},
	} {
		t.Run(c.reply, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := open(t, nil)
				r := h.remote("there.example")
				h.rules(func(r *Rules) {
					r.SiteLimits = func(limit.Destination) (site, address *limit.Rule) { return &limit.Rule{PerNode: 1}, nil }
				})
				seen := map[string]bool{}
				r.reply = func(line string) string {
					switch {
					case strings.HasPrefix(line, "MAIL"):
						clear(seen)
					case strings.HasPrefix(line, "RCPT"):
						seen[line] = true
					}
					if strings.HasPrefix(line, c.command) && len(seen) > c.maximum {
						return c.reply
					}
					return ""
				}
				var to []string
				for i := range 60 {
					to = append(to, fmt.Sprint(i, "@there.example"))
				}
				id := h.submit(nil, to...)
				time.Sleep(30 * time.Second)
				if c.maximum > 0 {
					eachOnce(t, 60, r)
				} else if n := strings.Count(h.history(id), "failed["); n != 60 {
					t.Errorf("%d recipients failed at a host that accepts none, want 60", n)
				}
			})
		})
	}
}

func TestOnlyRejectedRecipientsSkipTheNextUpstream(t *testing.T) {
	for reply, want := range map[string]int{
		"550 5.1.0 <sender@sender.example>: Sender address rejected: User unknown": 1,
		"550 5.1.1 192.0.2.1 has sent to too many recipients this hour":            1,
		"550 no": 1, "550 No such user": 0, "552 5.2.2 Mailbox full": 0,
	} {
		synctest.Test(t, func(t *testing.T) {
			h, first, second := twoProviders(t)
			first.reply = always("RCPT TO:<0", reply)
			h.submitMany(0, 1)
			h.waitEmpty()
			if got := len(second.got()); got != want {
				t.Errorf("after %q the second upstream received %d messages, want %d", reply, got, want)
			}
		})
	}
}

func TestMailForHangingHostExpiresOnSchedule(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	for _, command := range []string{"EHLO", "MAIL", "DATA", "."} {
		t.Run(command, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := open(t, func(o *Options) { o.Retry = every(t, 5*time.Minute, 20*time.Minute) })
				h.remote("there.example").reply = always(command, "wait")
				var ids []mail.MessageID
				for i := range 100 {
					ids = append(ids, h.submit(nil, fmt.Sprint(i, "@there.example")))
				}
				time.Sleep(45 * time.Minute) // includes a timeout before and after the 20 minutes
				if n := h.countHistories(ids, "expired"); n != 100 {
					t.Errorf("%d messages have expired, want 100", n)
				}
			})
		})
	}
}

func TestMailDoesNotWaitForPausedWarmUpAddress(t *testing.T) {
	plan := &limit.WarmUpPlan{FirstDay: 500, Growth: 2, Until: 5000}
	for _, reply := range []string{gmailRate, "450 4.7.1 rate limit exceeded", "421 4.3.0 closing"} {
		t.Run(reply, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := openPooled(t, plan, gmail)
				p.remote(gmail).ehlo = []string{"8BITMIME"}
				for range 2 {
					start := time.Now()
					if old, _ := p.send(8, gmail, reply); old != 8 || time.Since(start) > 5*time.Second {
						t.Errorf("the established address sent %d messages in %v, want 8 within 5s", old, time.Since(start))
					}
				}
			})
		})
	}
	t.Run("suspended before this node used it", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			p := openPooled(t, plan, gmail)
			p.send(3, gmail, "")
			for _, s := range p.delivery.sites.All() {
				if s.Address() != "new" {
					continue
				}
				if err := p.SetEntry(t.Context(), suspension.Key(suspension.SubjectSite, s.Key()), "", time.Time{}); err != nil {
					t.Fatal(err)
				}
			}
			p.restart()
			if old, _ := p.send(8, gmail, ""); old != 8 {
				t.Errorf("the established address sent %d messages, want 8", old)
			}
		})
	})
}

func TestEveryReplyOfAnAttemptIsMatchedAgainstPatterns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		h.rules(func(r *Rules) {
			r.SiteLimits = func(limit.Destination) (site, address *limit.Rule) {
				return &limit.Rule{Name: "mine", Patterns: []limit.Pattern{
					{Match: regexp.MustCompile("first"), Duration: time.Hour, Connections: 2},
					{Match: regexp.MustCompile("second"), Duration: time.Hour, Suspend: true},
				}}, nil
			}
		})
		h.remote("there.example").reply = func(line string) string {
			return map[string]string{"RCPT TO:<1@there.example>": "450 first", "RCPT TO:<2@there.example>": "450 second"}[line]
		}
		h.submit(nil, "1@there.example", "2@there.example")
		time.Sleep(time.Second)
		notes := h.ListEntries(suspension.ThrottlePrefix)
		if !slices.ContainsFunc(notes, func(n state.Entry) bool { return strings.Contains(n.Value, "second") }) || len(notes) != 2 {
			t.Errorf("throttling entries = %+v, want one for each pattern", notes)
		}
	})
}
