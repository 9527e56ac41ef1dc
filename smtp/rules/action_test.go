package rules

import (
	"strings"
	"testing"

	"quorumta/mail"
	"quorumta/policy"
)

func TestAccessActionsBehaveAsInPostfix(t *testing.T) {
	b := newFixture(t)
	verdict := Rule{Name: "table", VerdictExpr: b.text(`client.helo`), Restrictions: NewRestrictions(b.env, nil)}
	ends := map[string]Rule{"accept": {Name: "end", Verdict: policy.Accept}, "reject": {Name: "end", Verdict: policy.Reject}, "nothing": {Name: "end"}}
	for _, test := range []struct {
		text, end string
		want      policy.Verdict
		by        string
	}{
		{"12345678", "accept", policy.Accept, "end"},
		{"DEFER_IF_PERMIT Later", "accept", policy.Defer, "table"},
		{"DEFER_IF_PERMIT Later", "reject", policy.Reject, "end"},
		{"DEFER_IF_PERMIT Later", "nothing", "", ""},
		{"DEFER_IF_REJECT Later", "accept", policy.Accept, "end"},
		{"DEFER_IF_REJECT Later", "reject", policy.Defer, "table"},
		{"reject_plaintext_session", "accept", policy.Defer, "table"},
		{"warn_if_reject reject_plaintext_session", "accept", policy.Accept, "end"},
		{"permit_sasl_authenticated, reject", "accept", policy.Reject, "table"},
		{"reject_non_fqdn_recipient, permit_mynetworks", "accept", policy.Accept, "end"},
		{"reject_unauth_destination", "accept", policy.Accept, "end"},
		{"reject_non_fqdn_sender reject", "nothing", policy.Reject, "table"},
	} {
		o := b.decide([]Rule{verdict, ends[test.end]}, policy.Input{Helo: test.text, Rcpt: mail.Address{Local: "b", Domain: "corp.example"}})
		if o.Verdict != test.want || o.Rule != test.by {
			t.Errorf("%s before %s: %s by %q, want %s", test.text, test.end, o.Verdict, o.Rule, test.want)
		}
	}
	for text, want := range map[string]string{
		"permit_mynetworks, reject":  `"permit_mynetworks" is not supported in a table; write a policy rule instead`,
		"check_client_access hash:x": `"check_client_access" is not supported`,
	} {
		if _, err := Decide([]Rule{verdict}, &policy.Input{Helo: text}, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", text, err, want)
		}
	}
}

// A rule that is not final relays nothing that later rules reject, and holds what they accept.
func TestNonFinalRuleDefersToLaterRules(t *testing.T) {
	b := newFixture(t)
	ends := map[string]Rule{"accept": {Name: "end", Verdict: policy.Accept}, "reject": {Name: "end", Verdict: policy.Reject}}
	for _, test := range []struct {
		text, end string
		want      policy.Verdict
	}{
		{"HOLD", "accept", policy.Hold}, {"HOLD", "reject", policy.Reject}, {"RELAY", "reject", policy.Reject}, {"RELAY", "accept", policy.Accept},
		{"REJECT", "accept", policy.Reject}, {"DISCARD", "reject", policy.Discard},
	} {
		table := Rule{Name: "table", VerdictExpr: b.text(`client.helo`), Provisional: true}
		if o := b.decide([]Rule{table, ends[test.end]}, policy.Input{Helo: test.text}); o.Verdict != test.want {
			t.Errorf("%s before %s: %s, want %s", test.text, test.end, o.Verdict, test.want)
		}
	}
}

// The administrator's text names addresses and hosts. Untrusted input can only be a part of one.
func TestTableActionsRedirectMail(t *testing.T) {
	b := newFixture(t)
	o := b.decide([]Rule{
		{Name: "copy", VerdictExpr: b.text(`"BCC " + rcpt.local + "@archive.example"`)},
		{Name: "move", VerdictExpr: b.text(`"REDIRECT ann@corp.example"`)},
		{Name: "filter", VerdictExpr: b.text(`"FILTER smtp:[127.0.0.1]:10025"`)},
		{Name: "log", VerdictExpr: b.text(`"WARN odd"`)},
		{Name: "end", Verdict: policy.Accept},
	}, policy.Input{Rcpt: mail.Address{Local: "a@b,c", Domain: "corp.example"}})
	if len(o.Effects) != 3 || o.Effects[0].Copies[0] != (mail.Address{Local: "a@b,c", Domain: "archive.example"}) || o.Effects[1].To[0].Local != "ann" {
		t.Errorf("Said = %+v, want 3 effects, with a copy to the archive and a redirect to ann", o.Effects)
	}
	if got := o.Vars.Get(policy.FilterVar); got != "smtp:[127.0.0.1]:10025" || o.Verdict != policy.Accept {
		t.Errorf("filter, verdict = %q, %s; want smtp:[127.0.0.1]:10025, accept", got, o.Verdict)
	}
	_, err := Decide([]Rule{{Name: "x", VerdictExpr: b.text(`"REDIRECT nobody"`)}}, &policy.Input{}, nil)
	if err == nil || !strings.Contains(err.Error(), `REDIRECT: "nobody" is not a valid address`) {
		t.Error(err)
	}
	if len(o.LogEntries) != 1 || o.LogEntries[0].Text != "odd" || !o.LogEntries[0].Warn {
		t.Errorf("Notes = %+v, want one warning \"odd\"", o.LogEntries)
	}
}
