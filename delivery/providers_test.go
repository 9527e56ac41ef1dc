package delivery

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/egress"
	"quorumta/delivery/failures"
	"quorumta/delivery/limit"
	"quorumta/delivery/route"
	"quorumta/delivery/suspension"
	"quorumta/internal/testenv"
	"quorumta/policy"
	"quorumta/policy/providers"
)

// In these tests each domain is its own mail host, and nothing leaves the process.
const (
	gmail     = "gmail-smtp-in.l.google.com"
	yahoo     = "mta5.am0.yahoodns.net"
	gmailRate = "421-4.7.28 Our system has detected an unusual rate of unsolicited mail\r\n421 4.7.28 originating from your IP address. - gsmtp"
	yahooRate = "421 4.7.0 [TSS04] Messages from 192.0.2.1 temporarily deferred due to unexpected volume or user complaints"
)

func (h *testNode) submitTo(n int, domain string) {
	for i := range n {
		h.submit(nil, fmt.Sprint(i, "@", domain))
	}
}

// limitsOf returns the current limits of the host's destination.
func (h *testNode) limitsOf(host string) limit.Rule {
	for _, s := range h.delivery.sites.All() {
		if x := s.Status(); x.Hosts[0] == host && len(x.Used) > 0 {
			return x.Used[0].Rule
		}
	}
	return limit.Rule{}
}

// A provider that rate-limits for 15 minutes gets few attempts in that time, even with retries every minute.
// Afterward it receives all the mail.
func TestProviderRateLimitReducesAttempts(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	for name, c := range map[string]struct{ host, verb, reply string }{
		"Gmail at the dot":      {gmail, ".", gmailRate},
		"Yahoo at MAIL":         {yahoo, "MAIL", yahooRate},
		"Yahoo at the greeting": {yahoo, "", yahooRate},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := open(t, func(o *Options) { o.Retry = every(t, time.Minute, 96*time.Hour) })
				r, offers, end := h.remote(c.host), 0, time.Now().Add(15*time.Minute)
				r.reply = func(line string) string {
					if verb, _, _ := strings.Cut(line, " "); verb != c.verb || time.Now().After(end) {
						return ""
					}
					r.change(func(*remote) { offers++ })
					return c.reply
				}
				h.submitTo(20, c.host)
				time.Sleep(time.Until(end))
				r.change(func(r *remote) {
					t.Logf("%d offers", offers)
					if offers == 0 || offers > 10 {
						t.Errorf("20 messages were offered %d times, want 1 to 10", offers)
					}
					r.received = nil
				})
				h.waitEmpty()
				if n, elapsed := len(r.got()), time.Since(end); n != 20 || elapsed > 11*time.Minute {
					t.Errorf("%d messages arrived after %v, want 20 within 11 minutes", n, elapsed)
				}
			})
		})
	}
}

func TestYahooGetsTwentyMessagesAConnection(t *testing.T) {
	for _, maximum := range []int{0, 30} { // the transport's limit overrides the provider profile
		synctest.Test(t, func(t *testing.T) {
			h := openWithEgress(t, &egress.Settings{Limits: egress.Limits{Messages: maximum}}, nil)
			h.rules(func(r *Rules) {
				r.Profiles, _ = providers.New(providers.Settings{Providers: []providers.Provider{{Name: "yahoo", Connections: 1}}})
			})
			r := h.remote(yahoo)
			sent := map[int]int{} // messages per connection; a connection whose first claim fails carries none
			r.reply = func(line string) string {
				if line == "." {
					r.change(func(r *remote) { sent[r.connections]++ })
				}
				return ""
			}
			h.submitTo(60, yahoo)
			h.waitEmpty()
			r.change(func(*remote) {
				if want := map[int][]int{0: {20, 20, 20}, 30: {30, 30}}[maximum]; !slices.Equal(slices.Collect(maps.Values(sent)), want) {
					t.Errorf("connections have carried %v, want %v", sent, want)
				}
			})
		})
	}
}

func TestRepliesAdjustProviderLimits(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	synctest.Test(t, func(t *testing.T) {
		h := open(t, func(o *Options) {
			o.Profiles, _ = providers.New(providers.Settings{Providers: []providers.Provider{{Name: "gmail", MessagesPerMinute: 8, GrowsTo: 2}}})
		})
		r := h.remote(gmail)
		r.reply = once(".", gmailRate)
		h.submitTo(250, gmail)
		rate := func(n int) func() bool { return func() bool { return h.limitsOf(gmail).MessagesPerMinute == n } }
		h.waitFor("half the rate", rate(4))
		h.restart()
		before := len(r.got())
		time.Sleep(14 * time.Minute) // includes a 10-minute pause
		if n := len(r.got()) - before; n < 8 || n > 20 {
			t.Errorf("%d messages in four minutes, want 8 to 20", n)
		}
		h.waitFor("twice the rate", rate(16))
		if got := h.limitsOf(gmail); got.Connections != 40 {
			t.Errorf("final limits = %+v, want 40 connections", got)
		}
	})
}

func TestConfigurationOverridesProviderProfile(t *testing.T) {
	for name, change := range map[string]func(*testNode, *Rules){
		"a rule": func(_ *testNode, r *Rules) {
			r.SiteLimits = func(limit.Destination) (site, address *limit.Rule) {
				return &limit.Rule{Name: "mine", Patterns: []limit.Pattern{{Match: regexp.MustCompile("4.7.28"), Duration: time.Second, Connections: 9}}}, nil
			}
		},
		"named hosts": func(h *testNode, r *Rules) {
			r.Router = table(h.t, h.testNet, route.Router{Name: "all", Hosts: [][]string{{gmail}}})
		},
		"switched off": func(_ *testNode, r *Rules) { r.Profiles, _ = providers.New(providers.Settings{Use: "general"}) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := open(t, func(o *Options) { o.Retry = every(t, time.Minute, time.Hour) })
				h.rules(func(r *Rules) { change(h, r) })
				h.remote(gmail).reply = once(".", gmailRate)
				start := time.Now()
				h.submitTo(3, gmail)
				h.waitEmpty()
				if elapsed, rule := time.Since(start), h.limitsOf(gmail); elapsed > 2*time.Minute ||
					rule.HasRateLimit() || len(h.ListEntries(suspension.ThrottlePrefix)) > 0 {
					t.Errorf("delivery took %v with limits %+v and throttling entries %+v; want at most 2m and no throttling",
						elapsed, rule, h.ListEntries(suspension.ThrottlePrefix))
				}
			})
		})
	}
}

// A domain lists Gmail's host as its backup MX, and its own host imitates Gmail's rate limit reply.
func TestAnotherHostCannotSlowAProvider(t *testing.T) {
	for _, verb := range []string{"", "MAIL"} {
		synctest.Test(t, func(t *testing.T) {
			h := open(t, nil)
			other, provider := h.remote("other.example"), h.remote(gmail)
			h.exchangers = map[string][]string{"other.example": {"other.example", gmail}}
			other.reply = func(line string) string {
				if first, _, _ := strings.Cut(line, " "); first == verb {
					return gmailRate
				}
				return ""
			}
			h.submit(nil, "1@other.example")
			time.Sleep(time.Minute)
			if f, bad := h.delivery.failures.Get(failures.NameKey(gmail)); bad || other.connections == 0 {
				t.Errorf("Gmail's host is marked as failing, or the other host was not tried: %+v", f)
			}
			start := time.Now()
			h.submitTo(3, gmail)
			h.waitFor("Gmail's mail", func() bool { return len(provider.got()) == 3 })
			if elapsed := time.Since(start); elapsed > 5*time.Second || len(h.ListEntries(suspension.ThrottlePrefix)) > 0 {
				t.Errorf("delivery took %v with throttling entries %+v; want at most 5s and none", elapsed, h.ListEntries(suspension.ThrottlePrefix))
			}
		})
	}
}

// pooled is a test node with the source addresses "old" and "new", which hosts distinguish by the EHLO name.
type pooled struct {
	*testNode
	mu sync.Mutex
	// accepted counts messages by host and address. rejection is the reply to MAIL from the address "new".
	accepted  map[string]int
	rejection string
}

func openPooled(t *testing.T, plan *limit.WarmUpPlan, hosts ...string) *pooled {
	env, err := policy.NewEnv(nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	name, err := env.Text(`"out"`)
	if err != nil {
		t.Fatal(err)
	}
	pool := egress.Pool{Addresses: []egress.Address{{Name: "old", Helo: "old"}, {Name: "new", Helo: "new", Weight: 1000, WarmUp: plan}}}
	p := &pooled{testNode: openWithEgress(t, &egress.Settings{Pool: name, Pools: map[string]egress.Pool{"out": pool}}, nil), accepted: map[string]int{}}
	for _, host := range hosts {
		p.remote(host).toMail = func(helo string) string {
			p.mu.Lock()
			defer p.mu.Unlock()
			if helo == "new" && p.rejection != "" {
				return p.rejection
			}
			p.accepted[host+" "+helo]++
			return "250 ok"
		}
	}
	return p
}

// send delivers n messages to host and returns how many it accepted from each address.
func (p *pooled) send(n int, host, rejection string) (fromOld, fromNew int) {
	p.mu.Lock()
	p.rejection = rejection
	clear(p.accepted)
	p.mu.Unlock()
	p.submitTo(n, host)
	p.waitEmpty()
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.accepted[host+" old"], p.accepted[host+" new"]
}

func TestAListedAddressIsAvoided(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openPooled(t, nil, "a.example", "b.example")
		p.rules(func(r *Rules) { r.Retry = every(t, time.Minute, time.Hour) })
		if old, _ := p.send(5, "a.example", "450 4.7.1 Client host blocked using zen.spamhaus.org"); old != 5 {
			t.Errorf("%d messages came from the unlisted address, want 5", old)
		}
		if _, n := p.send(5, "b.example", ""); n < 4 {
			t.Errorf("another destination received %d messages from the listed address, want at least 4", n)
		}
		p.jumped.Add(int64(time.Hour))
		time.Sleep(time.Minute)
		if _, n := p.send(5, "a.example", ""); n < 4 {
			t.Errorf("after an hour, %d messages came from the listed address, want at least 4", n)
		}
	})
}

func TestANewAddressIsWarmedUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openPooled(t, &limit.WarmUpPlan{FirstDay: 4, Growth: 2, Until: 32}, gmail, yahoo, "sender.example")
		expect := func(desc, host string, n, want int) {
			t.Helper()
			if old, got := p.send(n, host, ""); got != want || old != n-want {
				t.Errorf("%s: %d from the new address and %d from the old one, want %d of %d", desc, got, old, want, n)
			}
		}
		nextDay := func() { p.jumped.Add(int64(24 * time.Hour)); time.Sleep(time.Minute) }
		expect("first day", gmail, 10, 4)
		p.restart()
		expect("after a restart", gmail, 5, 0)
		nextDay()
		expect("second day", gmail, 20, 8)
		expect("another provider", yahoo, 10, 4)
		nextDay()
		p.send(3, gmail, "550 5.7.1 very low reputation of the sending IP")
		expect("third day", gmail, 20, 13)
		nextDay()
		expect("after worse replies", gmail, 30, 16)
		nextDay()
		if _, n := p.send(50, gmail, ""); n < 45 {
			t.Errorf("%d messages came from the warmed-up address, want at least 45", n)
		}
	})
}
