package delivery

import (
	"regexp"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/egress"
	"quorumta/delivery/explain"
	"quorumta/delivery/limit"
	"quorumta/delivery/suspension"
	"quorumta/internal/testenv"
	"quorumta/policy"
	"quorumta/queue/intake"
	"quorumta/queue/state"
)

// suspend adds a suspension, which applies at once, even if another entry has just changed.
func (h *testNode) suspend(s suspension.Subject, name string) {
	h.t.Helper()
	if err := h.SetEntry(h.t.Context(), "other/entry", name, time.Time{}); err != nil {
		h.t.Fatal(err)
	}
	if err := h.SetOperatorEntry(h.t.Context(), state.Entry{Key: suspension.Key(s, name), By: "op", Reason: "test"}); err != nil {
		h.t.Fatal(err)
	}
	synctest.Wait() // for the watcher to read the entry
}

func (h *testNode) resume(s suspension.Subject, name string) {
	h.t.Helper()
	if err := h.DeleteEntry(h.t.Context(), suspension.Key(s, name), "op", "test"); err != nil {
		h.t.Fatal(err)
	}
	synctest.Wait()
}

// Suspended mail is not claimed, and is delivered when the suspension ends without using up a retry step.
// Other mail is unaffected.
func TestSuspendedMailWaitsUntilResumed(t *testing.T) {
	tests := []struct {
		subject suspension.Subject
		name    string
		change  func(*intake.Submission)
	}{
		{suspension.SubjectSite, "HOST", nil},
		{suspension.SubjectSite, "HOST:25", nil},
		{suspension.SubjectSite, "[HOST.]:25", nil},
		{suspension.SubjectDomain, "A.example", nil},
		{suspension.SubjectSender, "sender@sender.example", nil},
		{suspension.SubjectSender, "sender.example", nil},
		{suspension.SubjectLogin, "app1", func(s *intake.Submission) { s.Client.Login = "app1" }},
	}
	for _, tt := range tests {
		t.Run(string(tt.subject)+" "+tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := open(t, nil)
				a, b := h.remote("a.example"), h.remote("b.example")
				if tt.subject == suspension.SubjectSite {
					tt.name = strings.Replace(tt.name, "HOST", siteOf(h, "1@a.example"), 1)
				}
				h.suspend(tt.subject, tt.name)
				before := len(a.got())
				id := h.submit(tt.change, "1@a.example")
				h.submit(func(s *intake.Submission) { s.Envelope.From = address("other@other.example") }, "1@b.example")
				h.waitFor("other mail goes", func() bool { return len(b.got()) == 1 })
				time.Sleep(30 * time.Second) // virtual time; several sweeps pass
				if story := h.history(id); story != "accepted" || len(a.got()) != before {
					t.Fatalf("history = %s with %d messages delivered, want no activity during the suspension", story, len(a.got()))
				}
				cause, _ := h.delivery.Explain(id)
				if want := string(tt.subject) + " " + suspension.CanonicalName(tt.subject, tt.name) + " is suspended by op: test"; len(cause) != 1 ||
					cause[0].For != explain.ForSuspension || cause[0].Reason != want {
					t.Errorf("Explain() = %+v, want %q", cause, want)
				}
				start := time.Now()
				h.resume(tt.subject, tt.name)
				h.waitFor("it goes", func() bool { return len(a.got()) > before })
				if waited := time.Since(start); waited > 2*time.Second {
					t.Errorf("delivery after the resume took %v, want at most 2s", waited)
				}
				if story := h.history(id); strings.Contains(story, "deferred") || strings.Contains(story, "returned") {
					t.Errorf("history = %q, want no deferral or return", story)
				}
			})
		})
	}
}

// siteOf delivers a message and returns the name of a host of its destination.
func siteOf(h *testNode, to string) string {
	h.submit(nil, to)
	h.waitEmpty()
	for _, s := range h.delivery.sites.All() {
		if _, hosts := s.Names(); len(hosts) > 0 {
			return strings.ToUpper(hosts[0])
		}
	}
	h.t.Fatal("no destination has a host")
	return ""
}

// A suspended recipient does not delay the message's other recipients.
func TestSuspendedRecipientDoesNotDelayOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		a, b := h.remote("a.example"), h.remote("b.example")
		h.suspend(suspension.SubjectDomain, "a.example")
		h.submit(nil, "1@a.example", "1@b.example")
		h.waitFor("the other goes", func() bool { return len(b.got()) == 1 })
		h.resume(suspension.SubjectDomain, "a.example")
		h.waitEmpty()
		if len(a.got()) != 1 || len(b.got()) != 1 {
			t.Errorf("the hosts received %d and %d messages, want one each", len(a.got()), len(b.got()))
		}
	})
}

// A reply that matches a destination's pattern triggers the configured action for the configured time.
func TestMatchingReplySuspendsDestination(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		h.rules(func(r *Rules) {
			r.SiteLimits = func(limit.Destination) (site, address *limit.Rule) {
				return &limit.Rule{Name: "all", Patterns: []limit.Pattern{
					{Match: regexp.MustCompile(`^421 .*slow down`), Duration: time.Hour, Suspend: true},
				}}, nil
			}
			r.Retry = every(t, time.Minute, 24*time.Hour)
		})
		a := h.remote("a.example")
		a.reply = once("MAIL", "421 4.7.0 please slow down")
		start := time.Now()
		h.submit(nil, "1@a.example")
		h.waitFor("it is learnt", func() bool { return len(h.ListEntries(suspension.ThrottlePrefix)) == 1 })
		n := h.ListEntries(suspension.ThrottlePrefix)[0]
		if !strings.Contains(n.Value, `"reply":"421 4.7.0 please slow down"`) || !strings.Contains(n.Value, `"rule":"all"`) {
			t.Errorf("throttling entry = %+v, want the reply and the rule's name", n)
		}
		second := h.submit(nil, "2@a.example")
		h.waitFor("it waits, and is told why", func() bool {
			cause, _ := h.delivery.Explain(second)
			return len(cause) == 1 && cause[0].For == explain.ForSuspension &&
				strings.Contains(cause[0].Reason, "rule all suspended the site after the reply 421 4.7.0 please slow down")
		})
		h.waitEmpty()
		if elapsed := time.Since(start); elapsed < time.Hour || elapsed > 2*time.Hour {
			t.Errorf("the queue emptied after %v, want 1 to 2 hours", elapsed)
		}
		if story := h.history(second); strings.Contains(story, "deferred") {
			t.Errorf("history = %q, want no deferral", story)
		}
	})
}

// A matching reply moves the destination's mail, including queued mail, to another pool for the configured
// time. Other destinations keep their pool.
func TestMatchingReplySwitchesPool(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	synctest.Test(t, func(t *testing.T) {
		env, err := policy.NewEnv(nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		pool, err := env.Text(`"usual"`)
		if err != nil {
			t.Fatal(err)
		}
		one := func(helo string) egress.Pool {
			return egress.Pool{Addresses: []egress.Address{{Name: helo, Helo: helo}}}
		}
		h := openWithEgress(t, &egress.Settings{Pool: pool, Pools: map[string]egress.Pool{
			"usual": one("usual.us.example"), "reserve": one("reserve.us.example"),
		}}, nil)
		h.rules(func(r *Rules) {
			r.SiteLimits = func(limit.Destination) (site, address *limit.Rule) {
				return &limit.Rule{Name: "all", Patterns: []limit.Pattern{
					{Match: regexp.MustCompile(`^550 .*your address`), Duration: time.Hour, Pool: "nothing"},
					{Match: regexp.MustCompile(`^421 .*your address`), Duration: time.Hour, Pool: "reserve"},
				}}, nil
			}
			r.Retry = every(t, time.Minute, 24*time.Hour)
		})
		a, b := h.remote("a.example"), h.remote("b.example")
		hellos := map[*remote]*[]string{a: {}, b: {}}
		var mu sync.Mutex
		start := time.Now()
		for r, list := range hellos {
			r.reply = func(line string) string {
				mu.Lock()
				defer mu.Unlock()
				if name, ok := strings.CutPrefix(line, "EHLO "); ok {
					*list = append(*list, name)
				}
				if strings.HasPrefix(line, "MAIL") && r == a && (*list)[len(*list)-1] == "usual.us.example" && time.Since(start) < 30*time.Minute {
					return "421 4.7.0 too much from your address"
				}
				return ""
			}
		}
		last := func(r *remote) string {
			mu.Lock()
			defer mu.Unlock()
			return (*hellos[r])[len(*hellos[r])-1]
		}
		h.submit(nil, "1@a.example")
		h.waitFor("it to leave", func() bool { return len(a.got()) == 1 })
		if notes := h.ListEntries(suspension.ThrottlePrefix); len(notes) != 1 || !strings.Contains(notes[0].Value, `"pool":"reserve"`) {
			t.Errorf("throttling entries = %+v, want one for the reserve pool", notes)
		}
		h.submit(nil, "2@a.example")
		h.submit(nil, "1@b.example")
		h.waitEmpty()
		if last(a) != "reserve.us.example" || last(b) != "usual.us.example" {
			t.Errorf("mail was sent from %s and %s, want reserve and usual", last(a), last(b))
		}
		time.Sleep(2 * time.Hour) // of virtual time
		h.submit(nil, "3@a.example")
		h.waitEmpty()
		if last(a) != "usual.us.example" {
			t.Errorf("after the entry expired, mail was sent from %s, want usual", last(a))
		}
	})
}
