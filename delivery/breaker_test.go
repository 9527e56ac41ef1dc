package delivery

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/route"
	"quorumta/mail"
	"quorumta/policy/providers"
	"quorumta/queue/intake"
)

const (
	relayDenied  = "554 5.7.1 Relay access denied"
	userUnknown  = "550 5.1.1 User unknown"
	accessDenied = "554 5.7.1 Recipient address rejected: Access denied"
)

// hopPolicy returns a next hop's reply to a command, or "" to accept it. to is the last recipient.
type hopPolicy func(verb, from, to string) string

// smarthost is a node that sends all mail to one next hop, over one connection at a time.
type smarthost struct {
	*testNode
	mu       sync.Mutex // guards all below
	policy   hopPolicy
	from, to string
	// offered counts the MAIL commands, and bounces the accepted messages with a null sender.
	offered, bounces int
	delivered        []string
	unsuppressed     map[string]bool
}

// withSmarthost runs f as a subtest in virtual time.
func withSmarthost(t *testing.T, name string, f func(*testing.T, *smarthost)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h := &smarthost{unsuppressed: map[string]bool{}}
			h.testNode = openLogged(t, slog.New(slog.DiscardHandler), func(o *Options) {
				o.Sites.InitialConcurrency = 1
				o.Sites.ConfiguredConcurrency = 1
				o.Unsuppress = func(_ context.Context, _ mail.Application, a mail.Address, _ time.Duration) error {
					h.mu.Lock()
					defer h.mu.Unlock()
					h.unsuppressed[a.String()] = true
					return nil
				}
			})
			h.remote("hop.example").reply = h.reply
			h.remote("hop.example").ehlo = []string{"8BITMIME"}
			h.rules(func(r *Rules) {
				r.Router = table(t, h.testNet, route.Router{Name: "smarthost", Hosts: [][]string{{"hop.example"}}})
			})
			f(t, h)
		})
	})
}

// reply implements remote.reply.
func (h *smarthost) reply(line string) string {
	h.mu.Lock()
	defer h.mu.Unlock()
	verb, _, _ := strings.Cut(line, " ")
	_, path, _ := strings.Cut(line, "<")
	path, _, _ = strings.Cut(path, ">")
	switch verb {
	case "MAIL":
		h.from = path
		h.to = ""
		h.offered++
	case "RCPT":
		h.to = path
	}
	if h.policy != nil {
		if reply := h.policy(verb, h.from, h.to); reply != "" {
			return reply
		}
	}
	if verb == "." && h.from == "" {
		h.bounces++
	} else if verb == "." {
		h.delivered = append(h.delivered, h.to)
	}
	return ""
}

// set changes how the hop replies.
func (h *smarthost) set(p hopPolicy) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.policy = p
}

// rejecting returns a policy that replies to a command if the envelope, written as "FROM TO", contains part.
func rejecting(command, part, reply string) hopPolicy {
	return func(verb, from, to string) string {
		if verb == command && strings.Contains(from+" "+to, part) {
			return reply
		}
		return ""
	}
}

// send queues n messages from a user of corp.example, and lets a second pass. Their number replaces # in to.
func (h *smarthost) send(n int, user, to string) {
	for i := range n {
		h.submit(func(s *intake.Submission) { s.Envelope.From = address(user + "@corp.example") }, strings.ReplaceAll(to, "#", fmt.Sprint(i)))
	}
	time.Sleep(time.Second)
}

// expect checks what the hop has accepted so far, and whether it is reported as refusing.
func (h *smarthost) expect(delivered, bounces int, refusing bool) {
	h.t.Helper()
	reported := h.delivery.refusingSites()
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.delivered) != delivered || h.bounces != bounces || (len(reported) > 0) != refusing {
		h.t.Fatalf("%d deliveries, %d bounces, refusing: %v; want %d, %d, %t", len(h.delivered), h.bounces, reported, delivered, bounces, refusing)
	}
}

// Mail waits while the hop refuses it, even across a restart, and arrives long before its retry time.
func TestBreakerKeepsMailUntilTheHopIsRepaired(t *testing.T) {
	for _, c := range [][2]string{
		{"MAIL", "530 5.7.0 Authentication required"}, {"MAIL", "550 No"},
		{"RCPT", relayDenied}, {"RCPT", "454 4.7.1 Relay access denied"}, {"RCPT", userUnknown}, {"RCPT", accessDenied},
		{"DATA", "554 5.7.1 Client host rejected: Access denied"}, {".", "550 5.7.64 TenantAttribution"},
	} {
		withSmarthost(t, c[0]+" "+c[1], func(t *testing.T, h *smarthost) {
			h.send(1, "app", "old@else.example")
			h.set(rejecting(c[0], "", c[1]))
			h.send(15, "app", "new#@else.example")
			h.expect(1, 0, true)
			h.restart()
			time.Sleep(time.Minute)
			h.delivery.Retry(map[string]bool{"hop.example": true})
			time.Sleep(2 * time.Second)
			h.expect(1, 0, true)
			if r := h.delivery.refusingSites()[0]; r.Reply != c[1] || r.Duration < time.Minute {
				t.Errorf("reported as %+v", r)
			}
			h.set(nil)
			time.Sleep(afterShortOutage)
			h.expect(16, 0, false)
			if h.offered > 50 {
				t.Errorf("%d transactions for 16 messages", h.offered)
			}
		})
	}
}

// A session keeps the settings with which it began, and no probe can show that for a reply to the content.
func TestSessionThatRefusesContentIsNotReused(t *testing.T) {
	withSmarthost(t, "steady mail", func(t *testing.T, h *smarthost) {
		const refusal = "550 5.7.64 TenantAttribution"
		h.send(1, "app", "old@else.example")
		h.set(rejecting(".", "", refusal))
		h.send(3, "app", "waiting#@else.example")
		outdated := true
		h.set(func(verb, _, _ string) string {
			outdated = outdated && verb != "EHLO"
			if outdated && verb == "." {
				return refusal
			}
			return ""
		})
		for i := range 20 {
			h.send(1, "app", fmt.Sprintf("new%d@else.example", i))
		}
		h.expect(24, 0, false)
	})
}

// Mail for the hop's own domain neither waits nor closes the breaker, and its unknown users still bounce.
func TestOwnDomainsAreNoEvidenceOfRelaying(t *testing.T) {
	for _, reply := range []string{relayDenied, accessDenied} {
		for _, own := range []string{"corp.example", "hop.example"} {
			withSmarthost(t, own+" "+reply, func(t *testing.T, h *smarthost) {
				h.send(1, "app", "old@else.example")
				h.set(func(verb, from, to string) string {
					return rejecting("RCPT", "else.example", reply)(verb, from, to) + rejecting("RCPT", "gone@", userUnknown)(verb, from, to)
				})
				for i := range 12 {
					h.send(1, "cron", fmt.Sprintf("staff%d@%s", i, own))
					h.send(1, "app", fmt.Sprintf("new%d@else.example", i))
					h.expect(2+i, 0, true)
				}
				h.send(1, "app", "gone@"+own)
				h.expect(13, 1, true)
				if r := h.delivery.refusingSites()[0]; r.Duration < 20*time.Second {
					t.Errorf("the outage is only %s old", r.Duration)
				}
				h.set(nil)
				time.Sleep(20 * time.Second)
				h.expect(25, 1, false)
			})
		}
	}
}

func TestBreakerStaysClosed(t *testing.T) {
	for name, c := range map[string]struct {
		policy hopPolicy
		to     string
	}{
		"stale list":                {rejecting("RCPT", "gone", userUnknown), "gone#@else.example"},
		"stale list, many domains":  {rejecting("RCPT", "gone", userUnknown), "gone@d#.example"},
		"stale list, vague reply":   {rejecting("RCPT", "gone", "550 No"), "gone@d#.example"},
		"list that has gone stale":  {rejecting("RCPT", "member", userUnknown), "member#@else.example"},
		"closed domain":             {rejecting("RCPT", "closed.example", userUnknown), "u#@closed.example"},
		"rejected sender":           {rejecting("MAIL", "news@", "550 5.7.1 Sender address rejected"), "u#@else.example"},
		"sender with a vague reply": {rejecting("MAIL", "news@", "550 No"), "u#@closed.example"},
		"sender that may not relay": {rejecting("RCPT", "news@corp.example u", relayDenied), "u@d#.example"},
		"restricted recipients":     {rejecting("RCPT", "board", "550 5.7.1 Authentication required"), "board#@else.example"},
		"rejected content":          {rejecting(".", " u", "554 5.7.1 Rejected as spam"), "u#@else.example"},
		"listed link":               {rejecting(".", " u", "554 5.7.1 Rejected, see spamhaus.org"), "u#@else.example"},
		"content, vague reply":      {rejecting(".", " u", "554 No"), "u#@else.example"},
	} {
		withSmarthost(t, name, func(t *testing.T, h *smarthost) {
			h.send(1, "app", "old@else.example")
			h.send(5, "news", "member#@else.example")
			h.send(2, "news", "u#@closed.example")
			h.set(c.policy)
			h.send(25, "news", c.to)
			h.send(1, "app", "other@else.example")
			time.Sleep(2 * time.Second) // doubtful content is tried again after that delivery
			h.expect(9, 25, false)
		})
	}
	withSmarthost(t, "stale list on a new node", func(t *testing.T, h *smarthost) {
		h.set(rejecting("RCPT", "gone", userUnknown))
		h.send(100, "news", "gone#@else.example")
		h.expect(0, 100, false)
		if h.offered > 220 {
			t.Errorf("%d transactions for 100 messages and their bounces", h.offered)
		}
	})
}

// Without evidence, a refused sender waits. It bounces once the hop has accepted another sender for that domain.
func TestRefusedSenderBouncesWhenOthersGetThrough(t *testing.T) {
	for _, verb := range []string{"RCPT", "."} {
		withSmarthost(t, verb, func(t *testing.T, h *smarthost) {
			h.set(rejecting(verb, "news@corp.example u", relayDenied))
			h.send(3, "news", "u#@else.example")
			h.expect(0, 0, true)
			h.send(1, "app", "other@else.example")
			time.Sleep(2 * time.Second)
			h.expect(1, 3, false)
		})
	}
}

// A node that has delivered nothing needs a streak, and then lifts the suppressions that the streak caused.
func TestUnknownUsersWaitAfterAStreak(t *testing.T) {
	withSmarthost(t, "RCPT", func(t *testing.T, h *smarthost) {
		h.set(rejecting("RCPT", "", userUnknown))
		h.send(12, "ann", "ann#@else.example")
		h.send(1, "bob", "bob#@else.example")
		h.send(5, "eve", "eve#@else.example")
		time.Sleep(2 * time.Second)
		h.expect(0, 0, false)
		h.set(nil)
		time.Sleep(10 * time.Second)
		h.expect(5, 0, false)
		h.stop()
		if !h.unsuppressed["ann0@else.example"] || !h.unsuppressed["ann11@else.example"] || !slices.Contains(h.delivered, "eve0@else.example") {
			t.Errorf("unsuppressed %v, delivered %v", h.unsuppressed, h.delivered)
		}
	})
}

func TestRefusedMailBouncesAtTheCutoff(t *testing.T) {
	withSmarthost(t, "RCPT", func(t *testing.T, h *smarthost) {
		h.rules(func(r *Rules) { r.Retry = every(t, time.Minute, 2*time.Minute) })
		h.set(rejecting("RCPT", "else.example", relayDenied))
		h.send(2, "app", "u#@else.example")
		time.Sleep(110 * time.Second)
		h.expect(0, 0, true)
		time.Sleep(30 * time.Second)
		h.expect(0, 2, false)
	})
}

func TestAdministratorOverridesTheBreaker(t *testing.T) {
	for name, settings := range map[string]providers.Settings{
		"turned off":   {CircuitBreaker: "off"},
		"new rule":     {Replies: []providers.Rule{{Name: "mine", Match: "relay access", Meaning: providers.Policy}}},
		"changed rule": {Replies: []providers.Rule{{Name: "login-or-relay", Action: providers.GiveUp}}},
	} {
		withSmarthost(t, name, func(t *testing.T, h *smarthost) {
			known, errs := providers.New(settings)
			if len(errs) > 0 {
				t.Fatal(errs)
			}
			h.rules(func(r *Rules) { r.Profiles = known })
			h.send(1, "app", "old@else.example")
			h.set(rejecting("RCPT", "else.example", relayDenied))
			h.send(12, "app", "u#@else.example")
			h.expect(1, 12, false)
		})
	}
}

// A refused session is reported like an open breaker, and a retry that fails does not end the outage.
func TestRefusedSessionIsReported(t *testing.T) {
	withSmarthost(t, "greeting", func(t *testing.T, h *smarthost) {
		h.set(rejecting("", "", "554 5.7.1 Go away"))
		h.send(1, "app", "u@else.example")
		time.Sleep(30 * time.Second)
		h.delivery.Retry(map[string]bool{"hop.example": true})
		time.Sleep(3 * time.Second)
		h.expect(0, 0, true)
		if failing := h.delivery.failingSites(); len(failing) != 1 || failing[0].Duration < 30*time.Second {
			t.Errorf("failing: %+v", failing)
		}
		h.set(nil)
		h.waitEmpty()
		h.expect(1, 0, false)
	})
}

func TestWaitReasonNamesTheOpenBreaker(t *testing.T) {
	withSmarthost(t, "relay denied", func(t *testing.T, h *smarthost) {
		h.send(1, "app", "old@else.example")
		h.set(rejecting("RCPT", "", relayDenied))
		h.send(15, "app", "new#@else.example")
		id := h.submit(func(s *intake.Submission) { s.Envelope.From = address("app@corp.example") }, "last@else.example")
		time.Sleep(1500 * time.Millisecond)
		all, _ := h.delivery.Explain(id)
		if len(all) != 1 || !strings.Contains(all[0].Reason, "circuit breaker open") || !all[0].Until.IsZero() {
			t.Errorf("Explain() = %+v, want the breaker and no retry time", all)
		}
	})
}
