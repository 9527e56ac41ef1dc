package delivery

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/limit"
	"quorumta/delivery/route"
	"quorumta/internal/testenv"
)

// Recipients that a host defers, and only those, are tried at the next host at once (RFC 5321, section 5.1).
func TestNextHost(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	partial := func(line string) string {
		if strings.HasPrefix(line, "RCPT TO:<2@") {
			return "451 4.7.1 greylisted"
		}
		return ""
	}
	for name, c := range map[string]struct {
		reply func(string) string
		// first and second are the numbers of recipients that each host receives.
		first, second int
		story         string
	}{
		"MAIL 452":         {always("MAIL", "452 4.3.1 full"), 0, 2, "delivered[0 1]"},
		"MAIL 421":         {always("MAIL", "421 4.3.2 busy"), 0, 2, "delivered[0 1]"},
		"MAIL, closed":     {always("MAIL", "close"), 0, 2, "delivered[0 1]"},
		"RCPT 451 for one": {partial, 1, 1, "delivered[0] delivered[1]"},
		"RCPT 451":         {always("RCPT", "451 4.7.1 greylisted"), 0, 2, "delivered[0 1]"},
		"DATA 451":         {always("DATA", "451 4.3.0 later"), 0, 2, "delivered[0 1]"},
		"dot 452":          {always(".", "452 4.3.1 full"), 2, 2, "delivered[0 1]"},
		"dot closed":       {always(".", "close"), 2, 2, "indoubt[0 1] deferred[0 1] 0 claimed[0 1] delivered[0 1]"},
		"MAIL 550":         {always("MAIL", "550 5.3.4 too big"), 0, 0, "failed[0 1] 550"},
	} {
		for _, fallback := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", fallback ", fallback), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					h := open(t, nil)
					r := route.Router{Name: "two", Hosts: [][]string{{"first.example"}, {"second.example"}}}
					if fallback {
						r.Hosts, r.HostOptions.Fallback = r.Hosts[:1], []string{"second.example"}
					}
					h.rules(func(rules *Rules) { rules.Router = table(t, h.testNet, r) })
					first, second := h.remote("first.example"), h.remote("second.example")
					first.reply = c.reply
					id := h.submit(nil, "1@there.example", "2@there.example")
					time.Sleep(time.Minute)
					count := func(r *remote) (n int) {
						for _, l := range r.got() {
							n += len(l.to)
						}
						return n
					}
					if count(first) != c.first || count(second) != c.second {
						t.Errorf("the hosts received %v and %v, want %d and %d recipients", first.got(), second.got(), c.first, c.second)
					}
					if story := h.history(id); story != "accepted claimed[0 1] "+c.story {
						t.Errorf("history = %q, want it to end with %q", story, c.story)
					}
				})
			})
		}
	}
}

// A message that every host defers is offered to a limited number of hosts, once each.
func TestNextHostHasLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		var groups [][]string
		for i := range 8 {
			groups = append(groups, []string{fmt.Sprintf("h%d.example", i)})
			h.remote(groups[i][0]).reply = always("RCPT", "451 4.7.1 greylisted")
		}
		h.rules(func(r *Rules) { r.Router = table(t, h.testNet, route.Router{Name: "many", Hosts: groups}) })
		synctest.Wait() // a new leader claims nothing until it has resolved unknown commit outcomes
		id := h.submit(nil, "1@there.example")
		time.Sleep(time.Minute)
		var tried []int
		for _, g := range groups {
			r := h.remote(g[0])
			r.change(func(r *remote) { tried = append(tried, r.connections) })
		}
		if want := []int{1, 1, 1, 1, 1, 0, 0, 0}; !slices.Equal(tried, want) {
			t.Errorf("connections %v, want %v", tried, want)
		}
		if story := h.history(id); !strings.HasSuffix(story, "deferred[0] 451") {
			t.Errorf("history = %q, want it to end with deferred[0] 451", story)
		}
	})
}

// A reply that matches a configured pattern does not cause the other hosts to be tried.
func TestPatternMatchSkipsNextHost(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		h.rules(func(r *Rules) {
			r.Router = table(t, h.testNet, route.Router{Name: "two", Hosts: [][]string{{"first.example"}, {"second.example"}}})
			r.SiteLimits = func(limit.Destination) (site, address *limit.Rule) {
				return &limit.Rule{Name: "all", Patterns: []limit.Pattern{{Match: regexp.MustCompile("too fast"), Duration: time.Hour, Suspend: true}}}, nil
			}
		})
		first, second := h.remote("first.example"), h.remote("second.example")
		first.reply = times(1, "MAIL", "450 4.7.0 too fast")
		h.submit(nil, "1@there.example")
		h.waitEmpty()
		if len(first.got()) != 1 || second.connections > 0 {
			t.Errorf("the first host received %v and the second %d connections, want one message and 0", first.got(), second.connections)
		}
	})
}

// One deferred recipient does not move other mail to a less preferred host.
func TestDeferredRecipientKeepsHostPreference(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		h.rules(func(r *Rules) {
			r.Router = table(t, h.testNet, route.Router{Name: "two", Hosts: [][]string{{"first.example"}, {"second.example"}}})
		})
		first, second := h.remote("first.example"), h.remote("second.example")
		first.reply = always("RCPT TO:<grey", "451 4.7.1 greylisted")
		for i := range 5 {
			h.submit(nil, fmt.Sprintf("grey%d@there.example", i))
			h.submit(nil, fmt.Sprintf("%d@there.example", i))
		}
		h.waitEmpty()
		if len(first.got()) != 5 || len(second.got()) != 5 {
			t.Errorf("the hosts received %d and %d messages, want 5 each", len(first.got()), len(second.got()))
		}
	})
}

// A deferred recipient stays deferred if the next host is unreachable.
func TestUnreachableNextHostKeepsDeferral(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		h.rules(func(r *Rules) {
			r.Router = table(t, h.testNet, route.Router{Name: "two", Hosts: [][]string{{"first.example"}, {"second.example"}}})
		})
		h.remote("first.example").reply = always("RCPT", "451 4.7.1 greylisted")
		h.remote("second.example").refuse = true
		id := h.submit(nil, "1@there.example")
		time.Sleep(time.Minute)
		if story := h.history(id); story != "accepted claimed[0] deferred[0] 451" {
			t.Errorf("history = %q, want accepted claimed[0] deferred[0] 451", story)
		}
	})
}
