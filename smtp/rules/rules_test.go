package rules

import (
	"errors"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/policy"
)

type fixture struct {
	*testing.T
	env *policy.Env
}

func newFixture(t *testing.T) fixture {
	t.Helper()
	env, err := policy.New(policy.Names{
		Nets: map[string][]netip.Prefix{"trusted": {netip.MustParsePrefix("10.20.0.0/16")}},
	})
	if err != nil {
		t.Fatal(err)
	}
	return fixture{t, env}
}

func (b fixture) condition(expr string) *policy.Condition {
	b.Helper()
	c, err := b.env.Condition(expr)
	if err != nil {
		b.Fatal(err)
	}
	return c
}

func (b fixture) text(expr string) *policy.Text {
	b.Helper()
	c, err := b.env.Text(expr)
	if err != nil {
		b.Fatal(err)
	}
	return c
}

func (b fixture) template(text string) *policy.Template {
	b.Helper()
	c, err := b.env.Template(text)
	if err != nil {
		b.Fatal(err)
	}
	return c
}

func (b fixture) decide(rules []Rule, f policy.Input) Outcome {
	b.Helper()
	o, err := Decide(rules, &f, nil)
	if err != nil {
		b.Fatal(err)
	}
	return o
}

// Earlier rules without a verdict still have their effects.
func TestFirstVerdictWins(t *testing.T) {
	b := newFixture(t)
	rules := []Rule{
		{Name: "slow", If: b.condition(`client.helo == "slow"`), Verdict: policy.Defer},
		{Name: "bad", If: b.condition(`client.helo == "bad"`), Verdict: policy.Reject, Reply: mail.Reply{Code: 554, Enhanced: "5.7.0", Text: "Go"}},
		{Name: "mark", If: b.condition(`client.helo != "plain"`), Effects: Effects{
			Set: []Assignment{{"helo", b.template("is ${client.helo}")}}, Delay: b.template("250ms"),
			Add:    []HeaderField{{Template: b.template("X-Helo: ${client.helo}")}, {Expression: b.text(`client.helo == "worse" ? "X-Worse: yes" : ""`)}},
			Remove: []string{"X-Old"},
		}},
		{
			Name: "worse", If: b.condition(`vars.helo == "is worse"`), Verdict: policy.Reject,
			Reply: mail.Reply{Code: 550, Enhanced: "5.7.1", Text: "${client.helo}"}, ReplyText: b.template("${client.helo} is not welcome"),
		},
		{Name: "table", If: b.condition(`client.helo.startsWith("says ")`), VerdictExpr: b.text(`client.helo.substring(5)`)},
		{Name: "inside", If: b.condition(`client.ip in nets.trusted`), Verdict: policy.Accept},
	}
	for _, test := range []struct {
		helo, ip, rule string
		do             policy.Verdict
		reply          string
	}{
		{"slow", "10.20.0.1", "slow", policy.Defer, "451 4.7.1"},
		{"bad", "10.20.0.1", "bad", policy.Reject, "554 5.7.0 Go"},
		{"worse", "10.20.0.1", "worse", policy.Reject, "550 5.7.1 worse is not welcome"},
		{"x", "10.20.0.1", "inside", policy.Accept, ""},
		{"x", "192.0.2.1", "", "", ""},
		{"says OK", "192.0.2.1", "", "", ""},
		{"says OK", "10.20.0.1", "inside", policy.Accept, ""},
		{"says ERROR:5.1.1:550 nobody", "10.20.0.1", "table", policy.Reject, "550 5.1.1 nobody"},
		{"says HOLD", "10.20.0.1", "table", policy.Hold, ""},
	} {
		got := b.decide(rules, policy.Input{Helo: test.helo, ClientIP: netip.MustParseAddr(test.ip)})
		if got.Rule != test.rule || got.Verdict != test.do || test.reply != "" && !strings.HasPrefix(got.Reply.String(), test.reply) {
			t.Errorf("%s from %s: Decide() = %+v, want %q from rule %q", test.helo, test.ip, got, test.do, test.rule)
		}
		if marked := len(got.Effects) == 1 && got.Delay == 250*time.Millisecond; marked == (test.helo == "slow" || test.helo == "bad") {
			t.Errorf("%s: effects = %+v with delay %v, want one effect and 250ms except for slow and bad", test.helo, got.Effects, got.Delay)
		}
	}
	got := b.decide(rules, policy.Input{Helo: "worse", ClientIP: netip.MustParseAddr("192.0.2.1")})
	want := []EvaluatedEffects{
		{
			Rule: "mark", Handling: mail.Handling{
				Vars: mail.Vars{{Name: "helo", Text: "is worse"}}, Add: []string{"X-Helo: worse", "X-Worse: yes"}, Remove: []string{"X-Old"},
			},
		},
	}
	if !reflect.DeepEqual(got.Effects, want) {
		t.Errorf("effects = %+v, want %+v", got.Effects, want)
	}
}

// A table or a policy service can add a header field without giving a verdict.
func TestVerdictsAddFields(t *testing.T) {
	b := newFixture(t)
	f := policy.Input{Helo: "one\nX-Two: 2"}
	o := b.decide([]Rule{
		{Name: "service", VerdictExpr: b.text(`"PREPEND X-Greylist: delayed by " + client.helo`)},
		{Name: "all", Verdict: policy.Accept},
	}, f)
	if o.Rule != "all" || len(o.Effects) != 1 || len(o.Effects[0].Handling.Add) != 1 || strings.Contains(o.Effects[0].Handling.Add[0], "\n") {
		t.Errorf("Decide() = %+v, want rule all and one added field on a single line", o)
	}
	if _, err := Decide([]Rule{{Name: "service", VerdictExpr: b.text(`"PREPEND nothing"`)}}, &f, nil); err == nil {
		t.Error("Decide() accepted a field without a name, want an error")
	}
}

func TestUntrustedInputCannotAddHeaderLines(t *testing.T) {
	b := newFixture(t)
	rules := []Rule{
		{
			Name: "mark", Effects: Effects{
				Add: []HeaderField{{Template: b.template("X-Helo: ${client.helo}")}, {Expression: b.text(`"X-Login: " + client.login`)}},
			},
		},
	}
	f := policy.Input{Helo: "a\r\nBcc: b@example.com", Login: "x\r\n\r\nbody"}
	for _, field := range b.decide(rules, f).Effects[0].Handling.Add {
		if strings.ContainsAny(field, "\r\n") {
			t.Errorf("added field = %q, want a single line", field)
		}
	}
	rules[0].Effects.Add = []HeaderField{{Template: b.template("${client.helo}: x")}}
	if _, err := Decide(rules, &f, nil); err == nil || !strings.Contains(err.Error(), "rule mark: headers_add") {
		t.Errorf("Decide() with an untrusted field name: error = %v, want one about headers_add", err)
	}
}

// A failure is reported, and ends the stage unless the rule may be skipped.
func TestTrialAndFailingRulesHaveNoEffect(t *testing.T) {
	b := newFixture(t)
	broken := b.condition(`{"a": 1}[client.helo] == 1`)
	set := Effects{Set: []Assignment{{"x", b.template("1")}}}
	rules := []Rule{
		{Name: "trial", Effects: set, Verdict: policy.Reject, DryRun: true},
		{Name: "broken", If: broken, Effects: set, Verdict: policy.Reject, SkipOnError: true},
		{Name: "late", Effects: set, VerdictExpr: b.text(`client.helo`), SkipOnError: true},
		{Name: "unset", If: b.condition(`vars.x == ""`), Verdict: policy.Accept},
	}
	got := b.decide(rules, policy.Input{Helo: "no verdict"})
	if got.Rule != "unset" || len(got.Effects) > 0 || len(got.LogEntries) != 3 ||
		got.LogEntries[0].DryRunDecision.Verdict != policy.Reject || got.LogEntries[1].Err == nil || got.LogEntries[2].Err == nil {
		t.Errorf("Decide() = %+v, want rule unset, no effects, one trial note and two error notes", got)
	}
	rules[1].SkipOnError = false
	if _, err := Decide(rules, &policy.Input{}, nil); err == nil || !strings.HasPrefix(err.Error(), "rule broken: ") || errors.Unwrap(err) == nil {
		t.Errorf("Decide() error = %v, want a wrapped error that names the rule", err)
	}
}
