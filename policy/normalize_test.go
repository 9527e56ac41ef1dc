package policy

import (
	"strings"
	"testing"

	"quorumta/mail"
)

func TestComparisonsNormalizeAddressesAndDomains(t *testing.T) {
	env, err := New(Names{
		Lists:   map[string][]string{"ours": {"corp.example\u00a0", "@Bücher.example.", "<Boss@other.example>"}},
		Lookups: []string{"homes"}, Hostname: "corp.example",
	})
	if err != nil {
		t.Fatal(err)
	}
	env.Bind(nil, nil, map[string]Table{"homes": plainTable{"x@corp.example": "Corp.Example."}})
	facts := func(rcpt string) *Input {
		a, err := mail.ParseAddress(rcpt)
		if err != nil {
			t.Fatal(err)
		}
		return &Input{Rcpt: a, Sender: a, Vars: mail.Vars{{Name: "home", Text: "corp.example"}}}
	}
	for _, c := range []struct {
		rcpt, expr string
		want       bool
	}{
		{"Staff@corp.example", `rcpt.address == "staff@corp.example"`, true},
		{"staff@corp.example", `rcpt.address == "<Staff@CORP.example.>"`, true},
		{"staff@corp.example", `"Staff@corp.example" != rcpt.address`, false},
		{"x@xn--bcher-kva.example", `rcpt.domain == "bücher.example"`, true},
		{"x@bücher.example", `rcpt.domain == "XN--bcher-kva.example"`, true},
		{"x@big.example", `rcpt.domain == "Big.Example."`, true},
		{"x@big.example", `rcpt.domain == "@big.example"`, true},
		{"x@big.example", `rcpt.domain in ["Other.example", "BIG.example"]`, true},
		{"x@big.example", `rcpt.domain in ["other.example"]`, false},
		{"x@big.example", `rcpt.domain == "ig.example"`, false},
		{"Staff@x.example", `rcpt.local == "staff" && sender.domain == rcpt.domain`, true},
		{"x@corp.example", `rcpt.domain in lists.ours`, true},
		{"x@xn--bcher-kva.example", `rcpt.domain in lists.ours`, true},
		{"boss@other.example", `rcpt.address in lists.ours`, true},
		{"x@other.example", `rcpt.domain in lists.ours || rcpt.address in lists.ours`, false},
		{"x@other.example", `rcpt.domain.endsWith(".Example")`, false},
		{"Staff@corp.example", `rcpt == "<staff@CORP.example.>" && sender in ["STAFF@corp.example"]`, true},
		{"staff@corp.example", `rcpt in lists.ours`, false},
		{"x@corp.example", `lookups.homes.find(rcpt) == rcpt.domain`, true},
		{"x@corp.example", `hostname == "CORP.example."`, true},
		{"x@corp.example", `vars.home == "CORP.example"`, false}, // other strings are compared exactly
	} {
		condition, err := env.Condition(c.expr)
		if err != nil {
			t.Fatalf("Condition(%s): %v", c.expr, err)
		}
		if got, err := condition.Eval(facts(c.rcpt)); got != c.want || err != nil {
			t.Errorf("%s for %s: Eval() = %v, %v; want %v", c.expr, c.rcpt, got, err, c.want)
		}
		text, err := env.Text(`(` + c.expr + `) ? rcpt.domain : "no"`)
		if err != nil {
			t.Fatalf("Text(%s): %v", c.expr, err)
		}
		want := "no"
		if f := facts(c.rcpt); c.want {
			want = f.Rcpt.Domain // in its original spelling
		}
		if got, err := text.Eval(facts(c.rcpt)); got != want || err != nil {
			t.Errorf("%s for %s: Text.Eval() = %q, %v; want %q", c.expr, c.rcpt, got, err, want)
		}
	}
}

// This applies both to rules and to expressions that look up passwords.
func TestComparisonsNormalizeLogins(t *testing.T) {
	env := testEnv(t)
	f := &Input{Login: "ann@xn--bcher-kva.example"}
	for expr, want := range map[string]bool{
		`client.login == "Ann@Bücher.example"`: true, `client.login != "ann@BÜCHER.example"`: false, `client.login in ["x", "ANN@xn--bcher-kva.example"]`: true,
		`client.login == "bob@bücher.example"`: false, `client.login == ""`: false,
	} {
		c, err := env.Condition(expr)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := c.Eval(f); got != want || err != nil {
			t.Errorf("%s: Eval() = %t, %v; want %t", expr, got, err, want)
		}
		text, err := env.LoginText(strings.Replace(expr, "client.login", "login", 1) + ` ? "yes" : "no"`)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := text.Eval(f); (got == "yes") != want || err != nil {
			t.Errorf("%s: LoginText.Eval() = %s, %v; want yes to be %t", expr, got, err, want)
		}
	}
}

func TestComparisonsNormalizeRewrittenAddress(t *testing.T) {
	env := testEnv(t)
	f := &AddressInput{Input: &Input{}, Address: mail.Address{Local: "Ann", Domain: "corp.example"}}
	for expr, want := range map[string]bool{
		`address == "ann@CORP.example"`: true, `address.domain == "@corp.example"`: true, `address == "bob@corp.example"`: false,
	} {
		c, err := env.AddressCondition(expr)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := c.Eval(f); got != want || err != nil {
			t.Errorf("%s: Eval() = %v, %v; want %v", expr, got, err, want)
		}
	}
}
