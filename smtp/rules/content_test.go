package rules

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"quorumta/mail"
	"quorumta/policy"
	"quorumta/queue/event"
)

// to returns recipients at example.org.
func to(names ...string) []mail.Recipient {
	var list []mail.Recipient
	for _, name := range names {
		list = append(list, mail.Recipient{Address: mail.Address{Local: name, Domain: "example.org"}})
	}
	return list
}

// formatRecipients formats the recipients of a message with their policy actions.
func formatRecipients(l Message) string {
	var list []string
	for i, r := range l.Recipients {
		text := r.Address.Local
		for _, t := range l.PolicyActions {
			if !t.AppliesTo(uint32(i)) {
				continue
			}
			if t.Hold {
				text += "!"
			}
			for _, v := range t.Handling.Vars {
				text += " " + v.Name + "=" + v.Text
			}
		}
		list = append(list, text)
	}
	return strings.Join(list, ", ")
}

func TestPerRecipientVerdictsShareOneReply(t *testing.T) {
	b := newFixture(t)
	rules := []Rule{
		{Name: "no spam", If: b.condition(`rcpt.local == "strict" && client.helo == "spam"`), PerRecipient: true, Verdict: policy.Reject},
		{Name: "later", If: b.condition(`rcpt.local == "later"`), PerRecipient: true, Verdict: policy.Defer},
		{Name: "ill", If: b.condition(`rcpt.local == "ill" && {"a": 1}[client.helo] == 1`), PerRecipient: true, Verdict: policy.Accept},
		{Name: "drop", If: b.condition(`vars.want == "nothing"`), Verdict: policy.Discard},
		{Name: "junk", If: b.condition(`client.helo == "spam"`), Effects: Effects{Set: []Assignment{{"folder", b.template("junk")}}}},
		{Name: "look", If: b.condition(`rcpt.local == "careful"`), PerRecipient: true, Verdict: policy.Hold},
		{
			Name: "move", If: b.condition(`rcpt.local == "old"`), PerRecipient: true,
			Effects: Effects{To: b.template("new@example.org, ${rcpt.local}er@example.org"), Copy: b.template("archive@example.org")},
		},
	}
	for _, test := range []struct {
		helo, to string
		do       policy.Verdict
		want, by string
	}{
		{"ham", "strict free", "", "strict, free", ""},
		{"spam", "free strict", policy.Reject, "", ""},
		{"spam", "later strict", policy.Reject, "", ""},
		{"ham", "later free", policy.Defer, "", ""},
		{"spam", "ill strict", policy.Reject, "", ""},
		{"ham", "ill later", "fails", "", ""},
		{"spam", "free careful", "", "free folder=junk, careful folder=junk!", "look"},
		{"ham", "nobody careful free", "", "careful!, free", "drop look"},
		{"ham", "nobody", policy.Discard, "", "drop"},
		{"spam", "free old", "", "free folder=junk, new folder=junk, older folder=junk, archive", "move"},
		{"ham", "old archive nobody", "", "new, older, archive", "move drop"},
	} {
		l := Message{Recipients: to(strings.Fields(test.to)...)}
		for i, r := range l.Recipients {
			if r.Address.Local == "nobody" {
				l.PolicyActions = []event.PolicyAction{
					{Rule: "rcpt", Recipients: []uint32{uint32(i)}, Handling: mail.Handling{Vars: mail.Vars{{Name: "want", Text: "nothing"}}}},
				}
			}
		}
		before := slices.Clone(l.PolicyActions)
		j, err := EvaluateContent(t.Context(), rules, &policy.Input{Helo: test.helo}, l, nil)
		if err != nil {
			j.Verdict = "fails"
		}
		if got := formatRecipients(j.Message); j.Verdict != test.do || got != test.want ||
			j.Verdict != policy.Reject && strings.Join(j.Rules, " ") != test.by && test.by != "" {
			t.Errorf("%s to %s: got %s %q by %q, %v; want %s %q by %q", test.helo, test.to, j.Verdict, got, j.Rules, err, test.do, test.want, test.by)
		}
		if !reflect.DeepEqual(l.PolicyActions, before) {
			t.Errorf("%s to %s: the original message's treatments were modified", test.helo, test.to)
		}
	}
}

// A redirected recipient inherits the DSN parameters and keeps the original address for DSNs. A copy is hidden
// from the sender.
func TestContentRulesRedirectAndCopy(t *testing.T) {
	b := newFixture(t)
	rules := []Rule{{Name: "move", Effects: Effects{To: b.template("new@example.org"), Copy: b.template("${rcpt.local}@archive.example")}}}
	l := Message{Recipients: []mail.Recipient{{Address: mail.Address{Local: "a@b,c", Domain: "example.org"}, Notify: mail.NotifySuccess}}}
	j, err := EvaluateContent(t.Context(), rules, &policy.Input{}, l, nil)
	want := []mail.Recipient{
		{Address: mail.Address{Local: "new", Domain: "example.org"}, Notify: mail.NotifySuccess, Original: `rfc822;"a@b,c"@example.org`},
		{Address: mail.Address{Local: "a@b,c", Domain: "archive.example"}, Notify: mail.NotifyNever, Copy: true},
	}
	if err != nil || !reflect.DeepEqual(j.Message.Recipients, want) {
		t.Errorf("recipients = %+v, %v; want %+v", j.Message.Recipients, err, want)
	}
	rules[0].Effects.To = b.template("${client.helo}")
	if _, err := EvaluateContent(t.Context(), rules, &policy.Input{Helo: "nowhere"}, l, nil); err == nil ||
		!strings.Contains(err.Error(), `rule move: redirect: "nowhere" is not a valid address`) {
		t.Error(err)
	}
}

// Such a rule runs again only if variables differ, and its note is logged once.
func TestRecipientIndependentRulesRunOnce(t *testing.T) {
	b := newFixture(t)
	rules := []Rule{
		{Name: "all", If: b.condition(`client.helo == "x"`), Verdict: policy.Reject, DryRun: true},
		{Name: "each", If: b.condition(`rcpt.local != "b"`), PerRecipient: true, Effects: Effects{Set: []Assignment{{"x", b.template("1")}}}},
		{Name: "vars", If: b.condition(`vars.x == "1"`), Verdict: policy.Accept},
	}
	queried := map[string]int{}
	j, err := EvaluateContent(t.Context(), rules, &policy.Input{Helo: "x"}, Message{Recipients: to("a", "b", "c", "d")}, func(s Step) {
		queried[fmt.Sprint(s.Rule, s.Rcpt.Local)]++
	})
	want := map[string]int{"all": 1, "eacha": 1, "eachb": 1, "eachc": 1, "eachd": 1, "vars": 2}
	if err != nil || !reflect.DeepEqual(queried, want) || len(j.LogEntries) != 1 {
		t.Errorf("evaluations = %v with notes %v, %v; want %v with one note", queried, j.LogEntries, errors.Unwrap(err), want)
	}
}
