package delivery

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/route"
	"quorumta/internal/testenv"
)

// twoHosts routes all mail to one destination with two hosts.
func (h *testNode) twoHosts() (first, second *remote) {
	h.rules(func(r *Rules) {
		r.Router = table(h.t, h.testNet, route.Router{Name: "two", Hosts: [][]string{{"first.example"}, {"second.example"}}})
	})
	return h.remote("first.example"), h.remote("second.example")
}

// If a host limits the messages per session, the rest follow at once in a new session.
func TestSessionMessageLimitOpensNewSession(t *testing.T) {
	for name, resp := range map[string]string{
		"MAIL":          "452 4.4.5 enough for one session",
		"MAIL, by name": "451 4.7.1 maximum number of messages per connection reached",
		"DATA":          "452 4.4.5 enough for one session",
		".":             "452 4.4.5 enough for one session",
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := open(t, func(o *Options) { o.Sites.InitialConcurrency, o.Sites.Concurrency = 1, 1 })
				a := h.remote("a.example")
				verb, _, _ := strings.Cut(name, ",")
				started := 0 // transactions in the current session; there is one session at a time
				a.reply = func(line string) string {
					switch {
					case line == "":
						started = 0
					case strings.HasPrefix(line, "MAIL"):
						started++
					}
					if started > 2 && strings.HasPrefix(line, verb) {
						return resp
					}
					return ""
				}
				for i := range 12 {
					h.submit(nil, fmt.Sprint(i, "@a.example"))
				}
				start := time.Now()
				h.waitEmpty()
				if elapsed := time.Since(start); elapsed > 10*time.Second {
					t.Errorf("delivery took %v in %d sessions, want at most 10s", elapsed, a.connections)
				}
			})
		})
	}
}

// A host that reports too many connections in mid-session gets fewer connections, and all mail without retry
// delays.
func TestConnectionLimitReplyReducesConcurrency(t *testing.T) {
	for verb, resp := range map[string]string{
		"MAIL": "432 4.3.2 Concurrent connections limit exceeded",
		"DATA": "432 4.3.2 Concurrent connections limit exceeded",
		"RCPT": "450 4.7.1 too many connections from you",
		".":    "421 4.3.2 busy",
	} {
		t.Run(verb, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const many, limit = 200, 3
				h := open(t, nil)
				a := h.remote("a.example")
				refused := 0
				a.reply = func(line string) string {
					if line == "." {
						time.Sleep(300 * time.Millisecond)
					}
					a.mu.Lock()
					defer a.mu.Unlock()
					if a.together > limit && strings.HasPrefix(line, verb) {
						refused++
						return resp
					}
					return ""
				}
				for i := range many {
					h.submit(nil, fmt.Sprint(i, "@a.example"))
				}
				start := time.Now()
				h.waitEmpty()
				if elapsed := time.Since(start); elapsed > time.Minute || refused == 0 || refused > many/4 {
					t.Errorf("delivery took %v with %d refusals, want at most a minute and 1 to 50 refusals", elapsed, refused)
				}
			})
		})
	}
}

// A host that refuses excess connections in its greeting gets few of them, and keeps all that it allows busy.
func TestConnectionLimitIsFoundWithFewRefusals(t *testing.T) {
	for _, limit := range []int{1, 2, 3, 4, 8} {
		t.Run(fmt.Sprint(limit), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const perConnection, transaction, greeting = 200, 90 * time.Millisecond, 20 * time.Millisecond
				h := open(t, nil)
				a := h.remote("a.example")
				refused := 0
				start := time.Now()
				var took time.Duration
				a.reply = func(line string) (reply string) {
					switch line {
					case ".":
						time.Sleep(transaction)
						a.change(func(*remote) { took = time.Since(start) })
					case "":
						a.change(func(*remote) {
							if a.together > limit {
								refused++
								reply = "421 4.7.0 too many connections"
							}
						})
						time.Sleep(greeting)
					}
					return reply
				}
				for i := range perConnection * limit {
					h.submit(nil, fmt.Sprint(i, "@a.example"))
				}
				h.waitEmpty()
				a.change(func(*remote) {
					if took > perConnection*transaction*5/4 || refused > 10 {
						t.Errorf("took %s with %d refusals, want about %s and at most 10", took, refused, perConnection*transaction)
					}
				})
			})
		})
	}
}

// A rate limit reply slows delivery to the destination until it accepts mail again, and its other hosts are
// not tried.
func TestRateLimitReplySlowsDestination(t *testing.T) {
	for name, c := range map[string]struct{ verb, resp string }{
		"greeting": {"", "421 4.7.0 [TSS04] Messages temporarily deferred due to unexpected volume"},
		"MAIL":     {"MAIL", "421 4.7.0 [TSS04] Messages temporarily deferred due to unexpected volume"},
		"RCPT":     {"RCPT", "450 4.7.1 Error: too much mail from 192.0.2.1"},
		"dot":      {".", "421-4.7.28 an unusual rate of mail\r\n421 4.7.28 from your address"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const many = 50
				h := open(t, nil)
				first, second := h.twoHosts()
				refused, fast := 0, true
				first.reply = func(line string) string {
					first.mu.Lock()
					defer first.mu.Unlock()
					if fast && (line == "" && c.verb == "" || c.verb != "" && strings.HasPrefix(line, c.verb)) {
						refused++
						return c.resp
					}
					return ""
				}
				for i := range many {
					h.submit(nil, fmt.Sprint(i, "@there.example"))
				}
				time.Sleep(time.Minute)
				first.change(func(*remote) {
					if refused == 0 || refused > 20 { // the test server calls reply twice for RCPT
						t.Errorf("%d attempts were refused within a minute, want 1 to 20", refused)
					}
					fast = false
				})
				if second.connections > 0 {
					t.Errorf("the destination's other host received %d connections, want 0", second.connections)
				}
				h.waitFor("most of the mail is there", func() bool { return len(first.got()) >= many-15 })
				h.waitEmpty()
			})
		})
	}
}

// A full mailbox is retried later, unlike a recipient that exceeds the per-transaction limit.
func TestFullMailboxIsNotRetriedAtOnce(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	for resp, later := range map[string]bool{
		"452 4.2.2 The recipient's inbox is out of storage space.": true,
		"452 mailbox full": true, "452 4.3.1 no room": true,
		"452 4.5.3 too many recipients": false, "451 4.5.3 too many recipients": false, "452 too many recipients": false,
	} {
		t.Run(resp, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := open(t, nil)
				a, tries := h.remote("a.example"), 0
				a.reply = func(line string) string {
					switch {
					case strings.HasPrefix(line, "RCPT TO:<full"):
						if tries++; tries <= 2 { // the test server calls reply twice for RCPT
							return resp
						}
					}
					return ""
				}
				h.submit(nil, "1@a.example", "full@a.example")
				start := time.Now()
				h.waitEmpty()
				if elapsed := time.Since(start); elapsed > 10*time.Minute != later {
					t.Errorf("retried after %v, want a delay of over 10 minutes: %t", elapsed, later)
				}
			})
		})
	}
}
