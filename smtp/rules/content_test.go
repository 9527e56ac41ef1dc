package rules

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"quorumta/internal/policy"
	"quorumta/mail"
	"quorumta/queue/event"
)

// to are recipients at example.org.
func to(names ...string) []mail.Recipient {
	var list []mail.Recipient
	for _, name := range names {
		list = append(list, mail.Recipient{Address: mail.Address{Local: name, Domain: "example.org"}})
	}
	return list
}

// shown is who gets a letter, with what is said of each.
func shown(l Letter) string {
	var list []string
	for i, r := range l.Recipients {
		text := r.Address.Local
		for _, t := range l.Treatments {
			if !t.Of(uint32(i)) {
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

// Each recipient is decided alone, and the content has one reply.
func TestOneReplyForAll(t *testing.T) {
	b := newBench(t)
	rules := []Rule{
		{Name: "no spam", If: b.condition(`rcpt.local == "strict" && client.helo == "spam"`), Own: true, Do: policy.Reject},
		{Name: "later", If: b.condition(`rcpt.local == "later"`), Own: true, Do: policy.Defer},
		{Name: "ill", If: b.condition(`rcpt.local == "ill" && {"a": 1}[client.helo] == 1`), Own: true, Do: policy.Accept},
		{Name: "drop", If: b.condition(`vars.want == "nothing"`), Do: policy.Discard},
		{Name: "junk", If: b.condition(`client.helo == "spam"`), Effects: Effects{Set: []Setting{{"folder", b.template("junk")}}}},
		{Name: "look", If: b.condition(`rcpt.local == "careful"`), Own: true, Do: policy.Hold},
		{Name: "move", If: b.condition(`rcpt.local == "old"`), Own: true, Effects: Effects{To: b.template("new@example.org, ${rcpt.local}er@example.org"), Copy: b.template("archive@example.org")}},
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
		l := Letter{Recipients: to(strings.Fields(test.to)...)}
		for i, r := range l.Recipients {
			if r.Address.Local == "nobody" {
				l.Treatments = []event.Treatment{{Rule: "rcpt", Recipients: []uint32{uint32(i)}, Handling: mail.Handling{Vars: mail.Vars{{Name: "want", Text: "nothing"}}}}}
			}
		}
		before := slices.Clone(l.Treatments)
		j, err := Judge(t.Context(), rules, &policy.Facts{Helo: test.helo}, l, nil)
		if err != nil {
			j.Do = "fails"
		}
		if got := shown(j.Letter); j.Do != test.do || got != test.want || j.Do != policy.Reject && strings.Join(j.By, " ") != test.by && test.by != "" {
			t.Errorf("%s to %s: %s %q by %q, %v", test.helo, test.to, j.Do, got, j.By, err)
		}
		if !reflect.DeepEqual(l.Treatments, before) {
			t.Errorf("%s to %s: the letter was changed", test.helo, test.to)
		}
	}
}

// Whoever comes in a recipient's place has its wishes, and its sender knows the address in a
// report. A copy is no matter of the sender's.
func TestContentRulesRedirectAndCopy(t *testing.T) {
	b := newBench(t)
	rules := []Rule{{Name: "move", Effects: Effects{To: b.template("new@example.org"), Copy: b.template("${rcpt.local}@archive.example")}}}
	l := Letter{Recipients: []mail.Recipient{{Address: mail.Address{Local: "a@b,c", Domain: "example.org"}, Notify: mail.NotifySuccess}}}
	j, err := Judge(t.Context(), rules, &policy.Facts{}, l, nil)
	want := []mail.Recipient{
		{Address: mail.Address{Local: "new", Domain: "example.org"}, Notify: mail.NotifySuccess, Original: `rfc822;"a@b,c"@example.org`},
		{Address: mail.Address{Local: "a@b,c", Domain: "archive.example"}, Notify: mail.NotifyNever},
	}
	if err != nil || !reflect.DeepEqual(j.Letter.Recipients, want) {
		t.Errorf("recipients = %+v, %v; want %+v", j.Letter.Recipients, err, want)
	}
	rules[0].Effects.To = b.template("${client.helo}")
	if _, err := Judge(t.Context(), rules, &policy.Facts{Helo: "nowhere"}, l, nil); err == nil || !strings.Contains(err.Error(), `rule move: redirect: "nowhere" is not a valid address`) {
		t.Error(err)
	}
}

// A rule that asks for nothing of the recipient is asked once, and again where other variables
// were set; what it has to note is noted once.
func TestRecipientIndependentRulesRunOnce(t *testing.T) {
	b := newBench(t)
	rules := []Rule{
		{Name: "all", If: b.condition(`client.helo == "x"`), Do: policy.Reject, Try: true},
		{Name: "each", If: b.condition(`rcpt.local != "b"`), Own: true, Effects: Effects{Set: []Setting{{"x", b.template("1")}}}},
		{Name: "vars", If: b.condition(`vars.x == "1"`), Do: policy.Accept},
	}
	asked := map[string]int{}
	j, err := Judge(t.Context(), rules, &policy.Facts{Helo: "x"}, Letter{Recipients: to("a", "b", "c", "d")}, func(s Step) { asked[fmt.Sprint(s.Rule, s.Rcpt.Local)]++ })
	want := map[string]int{"all": 1, "eacha": 1, "eachb": 1, "eachc": 1, "eachd": 1, "vars": 2}
	if err != nil || !reflect.DeepEqual(asked, want) || len(j.Notes) != 1 {
		t.Errorf("asked %v, noted %v, %v", asked, j.Notes, errors.Unwrap(err))
	}
}
