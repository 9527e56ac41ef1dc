package policy

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"

	"quorumta/mail"
)

// newAnalysisEnv returns an environment with nested networks and lists. The list "file" is not inline.
func newAnalysisEnv(t *testing.T) *Env {
	t.Helper()
	net := func(text string) []netip.Prefix { return []netip.Prefix{netip.MustParsePrefix(text)} }
	e, err := New(Names{
		Nets:  map[string][]netip.Prefix{"trusted": net("10.0.0.0/8"), "printers": net("10.1.0.0/16"), "partners": net("192.0.2.0/24")},
		Lists: map[string][]string{"ours": {"a.example", "*.a.example"}, "all": {".example"}, "people": {"bob", "x@a.example"}, "none": {}, "file": nil},
	})
	if err != nil {
		t.Fatal(err)
	}
	return e
}

func TestImplies(t *testing.T) {
	z := newAnalysisEnv(t).NewAnalyzer()
	for _, c := range []struct {
		narrow, wide string
		want         bool
	}{
		{`sender == "x@a.example"`, `sender.domain == "a.example"`, true},
		{`client.ip in nets.printers`, `client.ip in nets.trusted`, true},
		{`rcpt.domain == "a.example"`, `rcpt.domain.endsWith(".example")`, true},
		{`sender.domain == "bolivars.example"`, `sender.domain=="Bolivars.example"`, true},
		{`rcpt.domain in lists.ours`, `rcpt.domain in lists.all`, true},
		{`rcpt.domain.endsWith(".x.a.example")`, `rcpt.domain in lists.ours`, true},
		{`rcpt.domain in ["a.example", "b.example"]`, `"b.example" == rcpt.domain || rcpt.endsWith("@a.example")`, true},
		{`rcpt.domain == "a.example"`, `[".example"].exists(d, rcpt.domain.endsWith(d))`, true},
		{`rcpt == "x@b.example" && client.tls`, `!(rcpt.domain in lists.ours)`, true},
		{`!(client.ip in nets.trusted)`, `!(client.ip in nets.printers)`, true},
		{`client.login in lists.file`, `client.login != ""`, true},
		{`message.size > 5 && rcpt.known`, `rcpt.known`, true},
		{`client.tls`, ``, true},
		{`client.ip in nets.trusted`, `client.ip in nets.printers`, false},
		{`client.login == "bob"`, `client.login != "eve"`, false},
		{`rcpt.domain == "xn--mller-kva.example"`, `rcpt.domain.startsWith("xn--")`, false},
		{`rcpt.domain == "a.example"`, `rcpt.domain in lists.file`, false},
		{`rcpt.domain in lists.none`, `client.tls`, false},
	} {
		var earlier FirstMatch
		earlier.Add(z.Analyze(c.wide))
		found := earlier.Find(z.Analyze(c.narrow), func(int) bool { return true }) == 0
		if got := z.Analyze(c.narrow).Implies(z.Analyze(c.wide)); got != c.want || found != c.want {
			t.Errorf("%s implies %s: got %t, and %t from FirstMatch; want %t", c.narrow, c.wide, got, found, c.want)
		}
	}
}

// randomTests are the tests from which randomCondition builds conditions.
var randomTests = []string{
	`client.tls`, `true`, `false`, `message.size > 5`,
	`client.ip in nets.trusted`, `client.ip in nets.printers`, `client.ip in nets.partners`, `client.ip == ip("10.1.2.3")`,
	`cidr("10.0.0.0/9").containsIP(client.ip)`, `string(client.ip) != "10.1.2.3"`,
	`client.login == ""`, `client.login != ""`, `client.login == "Bob"`, `client.login != "eve"`, `client.login in ["", "eve"]`, `client.login in lists.people`,
	`client.listener == "mx"`, `client.listener in ["MX", "api"]`,
	`sender == "X@a.example"`, `sender.address != "<>"`, `sender in lists.people`,
	`sender in lists.all`, `sender.endsWith("@a.example")`, `sender.startsWith("x")`,
	`sender.local == "x"`, `sender.domain == "a.example"`, `sender.domain == ""`, `sender.domain.matches("^a")`,
	`rcpt == "y@müller.example"`, `rcpt.domain == "A.example"`, `rcpt.domain in ["b.org", "x.a.example"]`, `rcpt.domain == "müller.example"`,
	`rcpt.domain in lists.ours`, `rcpt.domain in lists.all`, `rcpt.domain in lists.none`,
	`rcpt.domain.endsWith(".example")`, `rcpt.domain.endsWith("a.example")`,
	`rcpt.domain.endsWith(".a.example")`, `rcpt.domain.contains("xn--")`, `rcpt.domain.endsWith("ller.example")`, `rcpt.domain.size() > 9`,
}

// randomCondition combines some of the tests.
func randomCondition(r *rand.Rand, depth int) string {
	switch n := r.IntN(6); {
	case depth == 0 || n < 2:
		return randomTests[r.IntN(len(randomTests))]
	case n == 2:
		return "!(" + randomCondition(r, depth-1) + ")"
	default:
		return "(" + randomCondition(r, depth-1) + []string{") && (", ") || ("}[n%2] + randomCondition(r, depth-1) + ")"
	}
}

// randomFacts returns mail with values on both sides of randomTests.
func randomFacts(r *rand.Rand) *Input {
	pick := func(values ...string) string { return values[r.IntN(len(values))] }
	address := func() mail.Address {
		return mail.Address{
			Local: pick("x", "X", "y"), Domain: pick("a.example", "x.a.example", "ba.example", "b.org", "müller.example", "xn--mller-kva.example"),
		}
	}
	f := &Input{
		ClientIP: netip.MustParseAddr(pick("10.1.2.3", "10.1.9.9", "10.2.0.1", "10.200.0.1", "192.0.2.1", "2001:db8::1")),
		TLS:      r.IntN(2) == 0, Size: r.Int64N(10), Listener: pick("mx", "MX", "api"), Login: pick("", "bob", "eve", "ann"), Rcpt: address(),
	}
	if r.IntN(5) > 0 {
		f.Sender = address()
	}
	if f.Login != "" {
		f.Logins = []string{f.Login, pick("bob", "eve", "x@a.example")}
	}
	return f
}

func TestImplicationAgreesWithEvaluation(t *testing.T) {
	e := newAnalysisEnv(t)
	z := e.NewAnalyzer()
	r := rand.New(rand.NewPCG(1, 2))
	samples := make([]*Input, 600)
	for i := range samples {
		samples[i] = randomFacts(r)
	}
	sources := slices.Clone(randomTests)
	for range 400 {
		sources = append(sources, randomCondition(r, 3))
	}
	results := make([][]bool, len(sources))
	for i, source := range sources {
		c, err := e.Condition(source)
		if err != nil {
			t.Fatalf("%s: %v", source, err)
		}
		for _, f := range samples {
			matched, err := c.Eval(f)
			if err != nil {
				t.Fatal(err)
			}
			results[i] = append(results[i], matched)
		}
	}
	proofs := 0
	for i, narrow := range sources {
		for j, wide := range sources {
			a, b := z.Analyze(narrow), z.Analyze(wide)
			implies, excludes := a.Implies(b), a.Excludes(b)
			for k, f := range samples {
				if results[i][k] && ((implies && !results[j][k]) || (excludes && results[j][k])) {
					t.Fatalf("%s and %s: Implies is %t and Excludes is %t, but the second is %t for %+v", narrow, wide, implies, excludes, results[j][k], f)
				}
			}
			if implies && i != j && !a.IsFalse() && !b.IsTrue() {
				proofs++
			}
		}
	}
	if proofs < 1000 {
		t.Errorf("only %d implications were proved", proofs)
	}
}

func TestFirstMatchIndexesEntriesForDifferentValues(t *testing.T) {
	z := newAnalysisEnv(t).NewAnalyzer()
	var l FirstMatch
	for i := range 200 {
		l.Add(z.Analyze(fmt.Sprintf(`client.tls && (rcpt.domain == "d%d.example" || rcpt.domain.endsWith(".d%[1]d.example"))`, i)))
	}
	for key, entries := range l.byKey {
		if len(entries) > 1 || len(l.unindexed) > 0 {
			t.Fatalf("%d entries have the key %v, and %d have none", len(entries), key, len(l.unindexed))
		}
	}
	if got := l.Find(z.Analyze(`rcpt == "a@x.d77.example" && client.tls`), func(int) bool { return true }); got != 77 {
		t.Errorf("Find() = %d, want 77", got)
	}
}
