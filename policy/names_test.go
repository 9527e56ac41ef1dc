package policy

import (
	"net/netip"
	"strings"
	"testing"
)

// An unbound name is an error.
func TestNamesCanBeBoundAfterCompilation(t *testing.T) {
	env, err := New(Names{
		Nets:  map[string][]netip.Prefix{"office": nil, "none": {}},
		Lists: map[string][]string{"ours": nil},
	})
	if err != nil {
		t.Fatal(err)
	}
	inside, ours := condition(t, env, `client.ip in nets.office`), condition(t, env, `rcpt.domain in lists.ours`)
	for _, c := range []*Condition{inside, ours} {
		if _, err := c.Eval(testFacts()); err == nil || !strings.Contains(err.Error(), "has not been loaded") {
			t.Errorf("%s: Eval() error = %v, want the error for an unbound name", c, err)
		}
	}
	if env.InNetwork(testFacts().ClientIP, "office") || env.InList("example.com", "ours") {
		t.Error("In() or Lists() = true for an unbound name, want false")
	}
	for _, entry := range []string{"example.com", "other.example"} {
		env.Bind(map[string]NetSet{"office": newStaticNetSet(prefixes("10.20.0.0/16"))},
			map[string]NameSet{"ours": newStaticNameSet([]string{entry}), "others": nil}, nil)
		if in, err := inside.Eval(testFacts()); !in || err != nil {
			t.Errorf("network condition: Eval() = %v, %v; want true", in, err)
		}
		if in, err := ours.Eval(testFacts()); in != (entry == "example.com") || err != nil {
			t.Errorf("list with %s: Eval() = %v, %v; want true only for example.com", entry, in, err)
		}
	}
	if in, err := condition(t, env, `client.ip in nets.none`).Eval(testFacts()); in || err != nil {
		t.Errorf("empty network: Eval() = %v, %v; want false", in, err)
	}
}
