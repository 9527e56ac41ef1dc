package delivery

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"quorumta/delivery/route"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/intake"
)

// alias returns a router that redirects a local-part to the addresses in the expression items.
func alias(t testing.TB, local, items string) route.Router {
	t.Helper()
	env, err := policy.NewEnv(nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	condition, err := env.Condition(fmt.Sprintf("rcpt.local == %q", local))
	if err != nil {
		t.Fatal(err)
	}
	data, err := env.Text(items)
	if err != nil {
		t.Fatal(err)
	}
	return route.Router{Name: "alias-" + local, If: condition, Redirect: &route.Redirect{Data: data}}
}

func errorsTo(t testing.TB, r route.Router, expr string) route.Router {
	t.Helper()
	env, err := policy.NewEnv(nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	if r.Recipient.ErrorsTo, err = env.Text(expr); err != nil {
		t.Fatal(err)
	}
	return r
}

// internet returns the catch-all MX router.
func internet() route.Router { return route.Router{Name: "internet", MX: true} }

// receivers returns all recipients that r has received mail for, sorted and joined by spaces.
func receivers(r *remote) string {
	var all []string
	for _, l := range r.got() {
		all = append(all, l.to...)
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

// Aliases expand recursively and each address is delivered once. :blackhole: and :fail: complete the message.
func TestAliases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		h.rules(func(r *Rules) {
			r.Router = table(t, h.testNet,
				alias(t, "team", `"ann@a.example, bob@a.example, more@a.example, team@a.example"`),
				alias(t, "more", `"bob@a.example, cid@a.example, team@a.example"`),
				alias(t, "void", `":blackhole:"`), alias(t, "gone", `":fail: 550 5.7.1 left"`), internet())
		})
		a := h.remote("a.example")
		h.remote("sender.example")
		h.submit(nil, "team@a.example", "cid@a.example")
		h.submit(nil, "void@a.example")
		failed := h.submit(nil, "gone@a.example")
		h.waitEmpty()
		if got := receivers(a); got != "ann@a.example bob@a.example cid@a.example team@a.example" {
			t.Errorf("delivered to %s, want ann, bob, cid and team once each", got)
		}
		if got := h.history(failed); got != "accepted failed[0] 550" {
			t.Errorf("history = %s, want accepted failed[0] 550", got)
		}
	})
}

// A list's owner becomes the reverse-path and receives the members' bounces. The sender's DSN parameters are
// not passed on.
func TestLists(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		h.rules(func(r *Rules) {
			r.Router = table(t, h.testNet, errorsTo(t, alias(t, "list", `"ann@a.example, bob@b.example, cid@none.example"`), `"owner@o.example"`), internet())
		})
		a, b, owner, sender := h.remote("a.example"), h.remote("b.example"), h.remote("o.example"), h.remote("sender.example")
		for _, r := range []*remote{a, b, owner, sender} {
			r.ehlo = []string{"PIPELINING", "8BITMIME", "DSN"}
		}
		b.reply = always("RCPT", "550 5.1.1 unknown")
		h.submit(func(s *intake.Submission) {
			s.Envelope.EnvID, s.Envelope.Return = "id1", mail.ReturnFull
			s.Envelope.Recipients[0].Notify = mail.NotifySuccess | mail.NotifyFailure
		}, "list@l.example")
		h.waitEmpty()
		if l := a.got(); len(l) != 1 || !strings.HasPrefix(l[0].from, "MAIL FROM:<owner@o.example>") ||
			strings.Contains(l[0].from, "ENVID") || strings.Contains(l[0].from, "RET") {
			t.Errorf("the member received %+v, want the owner as sender and no ENVID or RET", l)
		}
		reported := owner.got()
		var text string
		for _, l := range reported {
			text += l.content
		}
		if len(reported) != 1 || !strings.Contains(text, "bob@b.example") ||
			!strings.Contains(text, "cid@none.example") || strings.Contains(text, "Original-Envelope-Id") {
			t.Errorf("the owner received %d DSNs, want one for bob and cid without the envelope ID:\n%s", len(reported), text)
		}
		got := sender.got()
		if len(got) != 1 || !strings.Contains(got[0].content, "Action: delivered") ||
			!strings.Contains(got[0].content, "list@l.example") || strings.Contains(got[0].content, "bob@") {
			t.Errorf("the sender received %+v, want one success DSN for the list", got)
		}
	})
}

// With the null address as errors address, a failure causes no DSN.
func TestNullErrorsAddressSuppressesDSN(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		h.rules(func(r *Rules) {
			quiet := errorsTo(t, internet(), `""`)
			r.Router = table(t, h.testNet, quiet)
		})
		a, sender := h.remote("a.example"), h.remote("sender.example")
		a.reply = func(line string) string {
			if strings.HasPrefix(line, "RCPT TO:<bad") {
				return "550 5.1.1 unknown"
			}
			return ""
		}
		id := h.submit(nil, "good@a.example", "bad@a.example")
		h.waitEmpty()
		if l := a.got(); len(l) != 1 || !strings.HasPrefix(l[0].from, "MAIL FROM:<>") {
			t.Errorf("received %+v, want one message with a null sender", l)
		}
		if got := h.history(id); len(sender.got()) != 0 || strings.Contains(got, "report") {
			t.Errorf("history = %s with %d DSNs, want no DSN", got, len(sender.got()))
		}
	})
}

// The delivering router's errors address determines the reverse-path and the bounce recipient. It overrides
// that of a list, and an empty one does not fall back to the postmaster.
func TestDeliveringRouterSetsErrorsAddress(t *testing.T) {
	for _, c := range []struct{ name, to, from, reported string }{
		{"named", `"manager@m.example"`, "MAIL FROM:<manager@m.example>", "manager"},
		{"nobody", `""`, "MAIL FROM:<>", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := open(t, nil)
				h.rules(func(r *Rules) {
					r.DSN.DoubleBounces, r.DSN.Postmaster = true, mail.Address{Local: "postmaster", Domain: "p.example"}
					r.Router = table(t, h.testNet,
						errorsTo(t, alias(t, "list", `"ann@a.example, bad@a.example"`), `"owner@o.example"`),
						errorsTo(t, internet(), fmt.Sprintf(`rcpt.domain == "a.example" ? %s : sender.address`, c.to)))
				})
				a := h.remote("a.example")
				a.reply = func(line string) string {
					if strings.HasPrefix(line, "RCPT TO:<bad") {
						return "550 5.1.1 unknown"
					}
					return ""
				}
				others := map[string]*remote{}
				for name, domain := range map[string]string{
					"owner": "o.example", "manager": "m.example", "sender": "sender.example", "postmaster": "p.example",
				} {
					others[name] = h.remote(domain)
				}
				h.submit(nil, "list@l.example")
				h.waitEmpty()
				if l := a.got(); len(l) != 1 || !strings.HasPrefix(l[0].from, c.from) {
					t.Errorf("the member received %+v, want one message with %s", l, c.from)
				}
				for name, r := range others {
					want := 0
					if name == c.reported {
						want = 1
					}
					if got := r.got(); len(got) != want {
						t.Errorf("%s received %d DSNs, want %d: %+v", name, len(got), want, got)
					}
				}
			})
		})
	}
}

// With NOTIFY=SUCCESS, the sender gets one "expanded" DSN for an alias and none for its members (RFC 3461,
// section 5.2.7.3 c).
func TestExpandedReport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		h.rules(func(r *Rules) {
			r.Router = table(t, h.testNet, alias(t, "two", `"ann@a.example, bob@a.example"`), internet())
		})
		h.remote("a.example")
		sender := h.remote("sender.example")
		h.submit(func(s *intake.Submission) { s.Envelope.Recipients[0].Notify = mail.NotifySuccess }, "two@l.example")
		h.waitEmpty()
		got := sender.got()
		if len(got) != 1 || !strings.Contains(got[0].content, "Action: expanded") ||
			!strings.Contains(got[0].content, "Final-Recipient: rfc822; two@l.example") {
			t.Errorf("the sender received %+v, want one expanded DSN for two@l.example", got)
		}
	})
}

// A very large list is expanded in parts, and each member receives the message once.
func TestLargeList(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		const members = 2500
		var items []string
		for n := range members {
			items = append(items, fmt.Sprintf("m%d@a.example", n))
		}
		path := filepath.Join(t.TempDir(), "members")
		if err := os.WriteFile(path, []byte(strings.Join(items, "\n")), 0o600); err != nil {
			t.Fatal(err)
		}
		list := alias(t, "list", strconv.Quote(":include:"+path))
		h.rules(func(r *Rules) { r.Router = table(t, h.testNet, list, internet()) })
		a := h.remote("a.example")
		id := h.submit(nil, "list@l.example")
		h.waitEmpty()
		slices.Sort(items)
		if got := receivers(a); got != strings.Join(items, " ") {
			t.Errorf("delivered to %d recipients, want each of the %d members once", len(strings.Fields(got)), members)
		}
		if got := strings.Count(h.history(id), "expanded"); got != members/500 {
			t.Errorf("the list was expanded in %d parts, want %d", got, members/500)
		}
	})
}

// If every list member is itself an alias, the expansions are batched, and an address that appears repeatedly
// receives one copy.
func TestMembersWithAliases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		const members = 1200
		var items, want []string
		for n := range members {
			items, want = append(items, fmt.Sprintf("m%d@l.example", n)), append(want, fmt.Sprintf("m%d@a.example", n))
		}
		path := filepath.Join(t.TempDir(), "members")
		if err := os.WriteFile(path, []byte(strings.Join(items, "\n")), 0o600); err != nil {
			t.Fatal(err)
		}
		env, err := policy.NewEnv(nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		each := alias(t, "x", `""`)
		each.If = nil
		if each.Redirect.Data, err = env.Text(`rcpt.domain == "l.example" ? rcpt.local + "@a.example, m0@a.example" : ""`); err != nil {
			t.Fatal(err)
		}
		h.rules(func(r *Rules) {
			r.Router = table(t, h.testNet, alias(t, "list", strconv.Quote(":include:"+path)), each, internet())
		})
		a := h.remote("a.example")
		id := h.submit(nil, "list@l.example")
		h.waitEmpty()
		slices.Sort(want)
		if got := receivers(a); got != strings.Join(want, " ") {
			t.Errorf("delivered to %d recipients, want each of the %d members once", len(strings.Fields(got)), members)
		}
		if got := strings.Count(h.history(id), "expanded"); got < members {
			t.Errorf("%d expansions were recorded, want at least one per member", got)
		}
	})
}

// A recipient whose aliases nest too deeply is deferred.
func TestEndlessAliasChainIsDeferred(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		grow := alias(t, "x", `""`)
		env, err := policy.NewEnv(nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		if grow.Redirect.Data, err = env.Text(`rcpt.domain.size() > 500 ? "" : "x@x" + rcpt.domain`); err != nil {
			t.Fatal(err)
		}
		h.rules(func(r *Rules) { r.Router = table(t, h.testNet, grow, internet()) })
		id := h.submit(nil, "x@a.example")
		h.waitFor("the recipient waits", func() bool { return strings.HasSuffix(h.history(id), "deferred[31] 451") })
	})
}

// A router's header changes apply only to the recipients that it routed.
func TestRouterHeaderChangesApplyPerRecipient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		env, err := policy.NewEnv(nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		list := alias(t, "list", `"ann@a.example"`)
		field, err := env.Text(`"X-List: " + rcpt.local`)
		if err != nil {
			t.Fatal(err)
		}
		list.Recipient.Add, list.Recipient.Remove = []*policy.Text{field}, []string{"Sub*"}
		h.rules(func(r *Rules) { r.Router = table(t, h.testNet, list, internet()) })
		a := h.remote("a.example")
		h.submit(nil, "list@a.example", "bob@a.example")
		h.waitEmpty()
		for _, l := range a.got() {
			edited := strings.Contains(l.content, "X-List: list\r\n") && !strings.Contains(l.content, "Subject:")
			plain := !strings.Contains(l.content, "X-List") && strings.Contains(l.content, "Subject:")
			if len(l.to) != 1 || l.to[0] == "ann@a.example" && !edited || l.to[0] == "bob@a.example" && !plain {
				t.Errorf("%v received %q, want the list's header changes for ann only", l.to, l.content)
			}
		}
		if got := receivers(a); got != "ann@a.example bob@a.example" {
			t.Errorf("delivered to %s, want ann and bob", got)
		}
	})
}

// After a failover in the middle of an expansion, the new leader expands the rest without duplicates. A late
// part from the old leader is rejected.
func TestExpansionResumesAfterFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		h.rules(func(r *Rules) {
			r.Router = table(t, h.testNet, alias(t, "list", `":defer: the old node is about to expand it"`), internet())
		})
		a := h.remote("a.example")
		id := h.submit(nil, "list@l.example", "other@a.example")
		h.waitFor("the list waits", func() bool { return strings.Contains(h.history(id), "deferred") && len(a.got()) == 1 })
		child := func(n int) event.Child {
			return event.Child{Address: address(fmt.Sprintf("m%d@a.example", n))}
		}
		part := func(count uint32, members ...int) *event.Expanded {
			e := &event.Expanded{Recipient: 0, Router: "alias-list", ExpectedCount: count, More: true}
			for _, n := range members {
				e.Children = append(e.Children, child(n))
			}
			return e
		}
		describe := func(e *event.Expanded) {
			t.Helper()
			if err := h.CommitOutcome(t.Context(), queue.Outcome{ID: id, Events: []event.Event{e}}); err != nil {
				t.Fatal(err)
			}
		}
		describe(part(2, 0, 1, 2))
		h.waitFor("the first part is delivered", func() bool { return receivers(a) == "m0@a.example m1@a.example m2@a.example other@a.example" })
		h.rules(func(r *Rules) {
			r.Router = table(t, h.testNet,
				alias(t, "list", `"m0@a.example, m1@a.example, m2@a.example, m3@a.example, m4@a.example, other@a.example"`), internet())
		})
		h.waitFor("the rest", func() bool { return strings.Contains(receivers(a), "m4@a.example") })
		describe(part(5, 3, 4)) // a late part from the deposed leader
		h.waitEmpty()
		if got := receivers(a); got != "m0@a.example m1@a.example m2@a.example m3@a.example m4@a.example other@a.example" {
			t.Errorf("delivered to %s, want m0 to m4 and other once each", got)
		}
		if got := strings.Count(h.history(id), "expanded"); got != 2 {
			t.Errorf("%d parts were recorded, want 2", got)
		}
	})
}

// A journal copy does not affect delivery to the recipient, and never causes a DSN to the sender.
func TestJournal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		journal := alias(t, "bob", `"journal@j.example"`)
		journal.Redirect.Unseen = true
		h.rules(func(r *Rules) { r.Router = table(t, h.testNet, journal, internet()) })
		a, j, sender := h.remote("a.example"), h.remote("j.example"), h.remote("sender.example")
		j.reply = always("RCPT", "550 5.1.1 the journal is full")
		h.submit(nil, "bob@a.example", "ann@a.example")
		h.waitEmpty()
		j.change(func(r *remote) { r.reply = nil })
		h.submit(func(s *intake.Submission) { s.Envelope.Recipients[0].Notify = mail.NotifySuccess }, "bob@a.example")
		h.waitEmpty()
		if got := receivers(a); got != "ann@a.example bob@a.example bob@a.example" {
			t.Errorf("delivered to %s, want ann once and bob twice", got)
		}
		if got := receivers(j); got != "journal@j.example" {
			t.Errorf("the journal received %q, want journal@j.example", got)
		}
		reported := sender.got()
		if len(reported) != 1 || !strings.Contains(reported[0].content, "bob@a.example") || strings.Contains(reported[0].content, "journal") {
			t.Errorf("the sender received %+v, want one DSN that mentions only bob", reported)
		}
	})
}
