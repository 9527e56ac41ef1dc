package delivery

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/egress"
	"quorumta/delivery/limit"
	"quorumta/delivery/retry"
	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/delivery/suspension"
	"quorumta/delivery/transport/smtpclient"
	"quorumta/internal/testenv"
	"quorumta/policy"
)

// twoProviders starts a test node with the upstreams first.example and second.example, each with its own
// credentials and the given weight.
func twoProviders(t *testing.T, weights ...int) (h *testNode, first, second *remote) {
	t.Helper()
	env, err := policy.NewEnv(nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	h = open(t, nil)
	transports, router := map[string]site.Transport{}, route.Router{Name: "out"}
	for i, name := range []string{"first", "second"} {
		word, err := env.Template(name)
		if err != nil {
			t.Fatal(err)
		}
		login := egress.Login{RequiredSecurity: egress.OverClear, Templates: &egress.LoginTemplates{User: word, Password: word}}
		transports[name] = site.Transport{SMTP: smtpclient.Options{Hostname: name + ".us.example"}, Egress: &egress.Settings{Logins: []egress.Login{login}}}
		router.HostOptions.Upstreams = append(router.HostOptions.Upstreams, route.Upstream{
			Hosts: [][]string{{name + ".example"}}, Transport: name, Weight: append(weights, 0, 0)[i],
		})
		h.remote(name + ".example").ehlo = []string{"PIPELINING", "8BITMIME", "AUTH PLAIN"}
	}
	h.rules(func(r *Rules) { r.Transports, r.Router = transports, table(t, h.testNet, router) })
	return h, h.remote("first.example"), h.remote("second.example")
}

// submitMany queues n messages to distinct recipients, numbered starting at from.
func (h *testNode) submitMany(from, n int) {
	for i := range n {
		h.submit(nil, fmt.Sprintf("%d@there.example", from+i))
	}
}

// recipientsAt returns the sorted recipients that the hosts have received mail for.
func recipientsAt(hosts ...*remote) (all []string) {
	for _, r := range hosts {
		for _, l := range r.got() {
			all = append(all, l.to...)
		}
	}
	slices.Sort(all)
	return all
}

// eachOnce checks that want recipients have received mail, each exactly once.
func eachOnce(t *testing.T, want int, hosts ...*remote) {
	t.Helper()
	all := recipientsAt(hosts...)
	if got, different := len(all), len(slices.Compact(all)); got != want || different != want {
		t.Errorf("%d deliveries to %d recipients, want %d", got, different, want)
	}
}

// Whatever fails at the first upstream, all mail uses the second within the timeout that detects it, and the
// first again after it recovers. The retry rule would bounce any deferred message.
func TestSecondProviderTakesOver(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	replies := func(prefix, reply string) func(*remote) { return func(r *remote) { r.reply = always(prefix, reply) } }
	for name, c := range map[string]struct {
		breaks  func(*remote)
		timeout time.Duration
	}{
		"refuses connections": {func(r *remote) { r.refuse = true }, 2 * time.Second},
		"is silent":           {func(r *remote) { r.silent = true }, 5*time.Minute + 2*time.Second},
		"hangs up":            {replies("MAIL", "close"), 2 * time.Second},
		"refuses the login":   {replies("AUTH", "535 5.7.3 Authentication unsuccessful"), 2 * time.Second},
		"is too busy":         {replies("MAIL", "421 4.3.2 Service not available"), 2 * time.Second},
		"limits the rate":     {replies("MAIL", "451 4.7.0 Sending rate exceeded, slow down"), 2 * time.Second},
		"has a daily quota":   {replies("DATA", "550 5.4.5 Daily user sending limit exceeded"), 2 * time.Second},
		"does not relay":      {replies("RCPT", "550 5.7.1 Relaying denied"), 2 * time.Second},
		"bars the sender":     {replies("RCPT", "550 5.1.8 Access denied, bad outbound sender"), 2 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h, first, second := twoProviders(t)
				final, err := retry.New([]retry.Rule{{Name: "none"}}, retry.Options{})
				if err != nil {
					t.Fatal(err)
				}
				h.rules(func(r *Rules) { r.Retry = final })
				mended := false
				c.breaks(first)
				if broken := first.reply; broken != nil {
					first.reply = func(line string) string {
						first.mu.Lock()
						defer first.mu.Unlock()
						if mended {
							return ""
						}
						return broken(line)
					}
				}
				h.submitMany(0, 20)
				time.Sleep(c.timeout)
				eachOnce(t, 20, second)
				first.change(func(r *remote) { r.refuse, r.silent, mended = false, false, true })
				time.Sleep(6 * time.Minute)
				h.submitMany(20, 1)
				h.waitEmpty()
				h.submitMany(21, 4)
				h.waitEmpty()
				eachOnce(t, 5, first)
				eachOnce(t, 25, first, second)
			})
		})
	}
}

// Checks the history of a message with two recipients for each combination of upstream replies.
func TestUpstreamFailoverDependsOnReplies(t *testing.T) {
	for name, c := range map[string]struct {
		first, second func(string) string
		story         string
		atSecond      []string
	}{
		"the first takes it": {nil, nil, "claimed[0 1] delivered[0 1]", nil},
		"the first takes one": {
			always("RCPT TO:<2@", "451 4.3.0 later"), nil, "claimed[0 1] delivered[0] returned[1] claimed[1] delivered[1]", []string{"2@there.example"},
		},
		"no such address": {always("RCPT TO:<2@", "550 5.1.1 unknown"), nil, "failed[1] 550", nil},
		"no reply to the dot": {
			always(".", "close"), nil, "indoubt[0 1] deferred[0 1] 0 claimed[0 1] delivered[0 1]", []string{"1@there.example", "2@there.example"},
		},
		"refused after the dot": {
			always(".", "554 5.2.252 SendAsDenied"), nil, "returned[0 1] claimed[0 1] delivered[0 1]", []string{"1@there.example", "2@there.example"},
		},
		"both refuse":       {always("MAIL FROM:<s", "552 5.3.4 too big"), always("MAIL FROM:<s", "554 5.7.1 no"), "failed[0 1] 554", nil},
		"later, then never": {always("MAIL", "451 4.3.0 later"), always("MAIL", "554 5.7.1 no"), "deferred[0 1] 554", nil},
		"never, then later": {always("MAIL", "550 5.7.1 no"), always("MAIL", "451 4.3.0 later"), "deferred[0 1] 451", nil},
		"never, and down":   {always("MAIL", "550 5.7.1 no"), always("EHLO", "close"), "returned[0 1] deferred[0 1] 0", nil},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h, first, second := twoProviders(t)
				first.reply, second.reply = c.first, c.second
				id := h.submit(nil, "1@there.example", "2@there.example")
				time.Sleep(time.Second)
				got := slices.DeleteFunc(recipientsAt(second), func(to string) bool { return strings.HasPrefix(to, "sender@") })
				if story := h.history(id); !strings.Contains(story, c.story) || !slices.Equal(got, c.atSecond) {
					t.Errorf("history = %q, second upstream received %v; want %q and %v", story, got, c.story, c.atSecond)
				}
			})
		})
	}
}

// A rejection by one upstream is not final while the other merely fails to resolve.
func TestUnresolvedUpstreamPreventsBounce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		h.remote("second.example").reply = always("MAIL", "550 5.7.1 no")
		upstreams := []route.Upstream{{Hosts: [][]string{{"first.example"}}}, {Hosts: [][]string{{"second.example"}}}}
		h.rules(func(r *Rules) {
			r.Router = table(t, h.testNet, route.Router{Name: "out", HostOptions: route.HostOptions{Upstreams: upstreams}})
		})
		id := h.submit(nil, "1@there.example")
		h.waitFor("it is deferred", func() bool { return strings.Contains(h.history(id), "deferred[0] 550") })
		first := h.remote("first.example")
		h.waitEmpty()
		eachOnce(t, 1, first)
	})
}

// With both upstreams down, mail waits and is delivered soon after either recovers.
func TestBothProvidersDown(t *testing.T) {
	for _, back := range []string{"first.example", "second.example"} {
		synctest.Test(t, func(t *testing.T) {
			h, first, second := twoProviders(t)
			first.refuse, second.refuse = true, true
			h.submitMany(0, 20)
			time.Sleep(3 * time.Minute)
			h.remote(back).change(func(r *remote) { r.refuse = false })
			time.Sleep(time.Minute)
			eachOnce(t, 20, h.remote(back))
		})
	}
}

// The first upstream gets what its rate limit allows, and the second gets the rest at once.
func TestRateLimitedUpstreamOverflowsToNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, first, second := twoProviders(t)
		h.rules(func(r *Rules) {
			r.SiteLimits = func(p limit.Destination) (site, address *limit.Rule) {
				if p.Hosts[0] == "first.example" {
					site = &limit.Rule{Name: "first", MessagesPerMinute: 20}
				}
				return site, nil
			}
		})
		for i := range 120 {
			h.submitMany(i, 1)
			time.Sleep(time.Second)
		}
		time.Sleep(3 * time.Second)
		eachOnce(t, 120, first, second)
		if n := len(first.got()); n < 30 || n > 42 {
			t.Errorf("the first upstream received %d messages in two minutes at 20 a minute, want 30 to 42", n)
		}
	})
}

// Suspending one upstream sends the mail through the other.
func TestSuspendedProvider(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, first, second := twoProviders(t)
		h.submitMany(0, 1)
		h.waitEmpty()
		if err := h.SetEntry(t.Context(), suspension.Key(suspension.SubjectSite, "first.example"), "", time.Time{}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		h.submitMany(1, 5)
		h.waitEmpty()
		eachOnce(t, 1, first)
		eachOnce(t, 5, second)
	})
}

// Weighted upstreams share the mail, and the recipients of a message stay together.
func TestUpstreamWeightsShareMail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, first, second := twoProviders(t, 3, 1)
		for i := range 200 {
			h.submit(nil, fmt.Sprint(i, "a@there.example"), fmt.Sprint(i, "b@there.example"))
		}
		h.waitEmpty()
		eachOnce(t, 400, first, second)
		// 150 are expected, and these bounds are six standard deviations away.
		if a, b := len(first.got()), len(second.got()); a < 113 || a > 187 || a+b != 200 {
			t.Errorf("the upstreams received %d and %d messages, want about 150 and 50", a, b)
		}
	})
}
