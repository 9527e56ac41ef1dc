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
	"quorumta/internal/policy"
	"quorumta/queue"
)

// suspend orders that mail waits, and waits until delivery knows.
func (h *house) suspend(s suspension.Subject, name string) {
	h.t.Helper()
	if err := h.NoteBy(h.t.Context(), queue.Note{Key: suspension.Key(s, name), By: "op", Why: "test"}); err != nil {
		h.t.Fatal(err)
	}
	time.Sleep(time.Second) // of virtual time
}

func (h *house) resume(s suspension.Subject, name string) {
	h.t.Helper()
	if err := h.Unnote(h.t.Context(), suspension.Key(s, name), "op", "test"); err != nil {
		h.t.Fatal(err)
	}
}

// Mail that an order is about is not claimed, and goes when the order has ended:
// no step of a retry rule is used up. Other mail goes.
func TestWhatIsSuspendedWaits(t *testing.T) {
	tests := []struct {
		subject suspension.Subject
		name    string
		change  func(*queue.Submission)
	}{
		{suspension.OfSite, "", nil},
		{suspension.OfDomain, "A.example", nil},
		{suspension.OfSender, "sender@sender.example", nil},
		{suspension.OfSender, "sender.example", nil},
		{suspension.OfLogin, "app1", func(s *queue.Submission) { s.Client.Login = "app1" }},
	}
	for _, tt := range tests {
		t.Run(string(tt.subject)+" "+tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := open(t, nil)
				a, b := h.remote("a.example"), h.remote("b.example")
				if tt.subject == suspension.OfSite {
					tt.name = siteOf(h, "1@a.example")
				}
				h.suspend(tt.subject, tt.name)
				before := len(a.got())
				id := h.submit(tt.change, "1@a.example")
				h.submit(func(s *queue.Submission) { s.Envelope.From = address("other@other.example") }, "1@b.example")
				h.waitFor("other mail goes", func() bool { return len(b.got()) == 1 })
				time.Sleep(30 * time.Second) // of virtual time: sweeps come and go
				if story := h.story(id); story != "accepted" || len(a.got()) != before {
					t.Fatalf("%s; %d messages", story, len(a.got()))
				}
				why, _ := h.delivery.Explain(id)
				if want := string(tt.subject) + " " + suspension.Name(tt.subject, tt.name) + " is suspended by op: test"; len(why) != 1 || why[0].For != explain.ForOrder || why[0].Why != want {
					t.Errorf("explained by %+v, want %q", why, want)
				}
				began := time.Now()
				h.resume(tt.subject, tt.name)
				h.waitFor("it goes", func() bool { return len(a.got()) > before })
				if waited := time.Since(began); waited > 2*time.Second {
					t.Errorf("it went after %v", waited)
				}
				if story := h.story(id); strings.Contains(story, "deferred") || strings.Contains(story, "returned") {
					t.Error(story)
				}
			})
		})
	}
}

// siteOf has a message delivered and names a host of its site.
func siteOf(h *house, to string) string {
	h.submit(nil, to)
	h.waitEmpty()
	for _, s := range h.delivery.sites.All() {
		if _, hosts := s.Names(); len(hosts) > 0 {
			return strings.ToUpper(hosts[0])
		}
	}
	h.t.Fatal("no site")
	return ""
}

// A recipient whose mail waits does not keep the others of the message.
func TestOthersOfAMessageGo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		a, b := h.remote("a.example"), h.remote("b.example")
		h.suspend(suspension.OfDomain, "a.example")
		h.submit(nil, "1@a.example", "1@b.example")
		h.waitFor("the other goes", func() bool { return len(b.got()) == 1 })
		h.resume(suspension.OfDomain, "a.example")
		h.waitEmpty()
		if len(a.got()) != 1 || len(b.got()) != 1 {
			t.Errorf("%d and %d messages", len(a.got()), len(b.got()))
		}
	})
}

// What a server answers has the consequences that the site's rule names, for as
// long as it says.
func TestAnswersTeach(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		h.rules(func(r *Rules) {
			r.Sites = func(limit.Place) (site, address *limit.Rule) {
				return &limit.Rule{Name: "all", Patterns: []limit.Pattern{
					{Match: regexp.MustCompile(`^421 .*slow down`), For: time.Hour, Suspend: true},
				}}, nil
			}
			r.Retry = every(t, time.Minute, 24*time.Hour)
		})
		a := h.remote("a.example")
		a.reply = once("MAIL", "421 4.7.0 please slow down")
		began := time.Now()
		h.submit(nil, "1@a.example")
		h.waitFor("it is learnt", func() bool { return len(h.Notes(suspension.Lessons)) == 1 })
		n := h.Notes(suspension.Lessons)[0]
		if !strings.Contains(n.Value, `"reply":"421 4.7.0 please slow down"`) || !strings.Contains(n.Value, `"rule":"all"`) {
			t.Errorf("%+v", n)
		}
		second := h.submit(nil, "2@a.example")
		h.waitFor("it waits, and is told why", func() bool {
			why, _ := h.delivery.Explain(second)
			return len(why) == 1 && why[0].For == explain.ForOrder && strings.Contains(why[0].Why, "rule all suspended the site after the reply 421 4.7.0 please slow down")
		})
		h.waitEmpty()
		if took := time.Since(began); took < time.Hour || took > 2*time.Hour {
			t.Errorf("it took %v", took)
		}
		if story := h.story(second); strings.Contains(story, "deferred") {
			t.Error(story)
		}
	})
}

// TestAnswersChangeThePool: what a place does not take from a pool's address leaves
// from another pool, also what waits already, until that is over; other places'
// mail stays where it is.
func TestAnswersChangeThePool(t *testing.T) {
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
		h := leavingBy(t, &egress.Settings{Pool: pool, Pools: map[string]egress.Pool{
			"usual": one("usual.us.example"), "reserve": one("reserve.us.example"),
		}}, nil)
		h.rules(func(r *Rules) {
			r.Sites = func(limit.Place) (site, address *limit.Rule) {
				return &limit.Rule{Name: "all", Patterns: []limit.Pattern{
					{Match: regexp.MustCompile(`^550 .*your address`), For: time.Hour, Pool: "nothing"},
					{Match: regexp.MustCompile(`^421 .*your address`), For: time.Hour, Pool: "reserve"},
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
		if notes := h.Notes(suspension.Lessons); len(notes) != 1 || !strings.Contains(notes[0].Value, `"pool":"reserve"`) {
			t.Errorf("learnt: %+v", notes)
		}
		h.submit(nil, "2@a.example")
		h.submit(nil, "1@b.example")
		h.waitEmpty()
		if last(a) != "reserve.us.example" || last(b) != "usual.us.example" {
			t.Errorf("mail left from %s and %s", last(a), last(b))
		}
		time.Sleep(2 * time.Hour) // of virtual time
		h.submit(nil, "3@a.example")
		h.waitEmpty()
		if last(a) != "usual.us.example" {
			t.Errorf("after its time it left from %s", last(a))
		}
	})
}
