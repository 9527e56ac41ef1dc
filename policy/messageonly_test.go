package policy

import (
	"errors"
	"net/netip"
	"testing"
)

func TestCheckMessageOnly(t *testing.T) {
	for _, expr := range []string{
		`size > 0`, `subject.contains("env.PASSWORD")`, `domains.exists(d, d.endsWith(".example")) && age > duration("1h")`,
		`state in ["due", "deferred"] && (sender.domain == "a.example") // pending recipient`,
	} {
		if err := CheckMessageOnly(expr); err != nil {
			t.Errorf("CheckMessageOnly(%s) = %v", expr, err)
		}
	}
	for _, expr := range []string{
		``, `size`, `.env.A == "x"`, "env.`A` == 'x'", `[{"A": "x"}].exists(env, env.A == "x")`,
		`dns.takes_mail(sender.domain)`, `dnsbl("bl.example", sender) == ""`, `policy_service("p") == ""`,
		`state in ["due", "deferred"].env.A == "x" // pending recipient`, // the queue evaluates only what follows the list
	} {
		if CheckMessageOnly(expr) == nil {
			t.Errorf("CheckMessageOnly(%s) succeeded", expr)
		}
	}
}

func TestEveryConfiguredNameIsBeyondTheMessage(t *testing.T) {
	env, err := New(Names{
		Nets: map[string][]netip.Prefix{"a": nil}, Lists: map[string][]string{"a": nil}, Lookups: []string{"a"},
		Environment: map[string]string{"A": "x"}, Filters: []string{"a"}, Rates: []string{"a"},
	})
	if err != nil {
		t.Fatal(err)
	}
	ofMessage := map[string]bool{}
	for _, v := range messageVariables {
		ofMessage[v.name] = true
	}
	for _, name := range env.messages.names {
		err := CheckMessageOnly(name + " == " + name)
		if _, beyond := errors.AsType[*NonMessageVariableError](err); beyond == ofMessage[name] {
			t.Errorf("%s: CheckMessageOnly() = %v", name, err)
		}
	}
}
