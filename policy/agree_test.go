package policy

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net/netip"
	"strings"
	"testing"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"

	"quorumta/mail"
	"quorumta/policy/taint"
)

// conditions generates random conditions over fast, slow and failing variables.
type conditions struct{ *rand.Rand }

func (r conditions) one(of ...string) string { return of[r.IntN(len(of))] }

func (r conditions) text() string {
	return r.one(`client.helo`, `client.login`, `sender`, `sender.domain`, `sender.local`, `rcpt`, `rcpt.domain`, `rcpt.address`, `vars.team`, `rcpt.data`,
		`"corp.example"`, `"Boss@CORP.example"`, `""`, `"app1"`, `client.name`, `rcpt.refusal`,
		`lookups.fast.find(sender)`, `lookups.slow.find(rcpt.domain, "x")`,
		`lookups.slow.get(sender)`, `lookups.fast.find(client.ip)`, `hostname`, `env.SITE`,
		`header["Subject"]`, `header["none"]`, `header["X-Long"]`, `from`, `from.domain`, `header["subject"].lowerAscii()`, `sender.local.lowerAscii()`)
}

func (r conditions) number() string {
	return r.one(`message.size`, `message.recipients`, `0`, `4`, `-1`, `size(`+r.text()+`)`, `size([1])`, `client.ip.family()`)
}

// header gives f a random header, with a random access method, or one that fails.
func (r conditions) header(f *Input) {
	all := map[string]string{"subject": r.one("App1", "Ä Boss", "app1"), "x-long": strings.Repeat("Boss ", 100)}
	var err error
	if r.IntN(5) == 0 {
		err = io.ErrUnexpectedEOF
	}
	f.Header, f.HeaderField, f.Author = nil, nil, nil
	if r.IntN(4) > 0 {
		f.Header = func() (map[string]string, error) { return all, err }
		f.Author = func() mail.Address { return mail.Address{Local: "Boss", Domain: "corp.example"} }
		if r.IntN(2) == 0 {
			f.HeaderField = func(name string) (string, bool, error) { return all[name], all[name] != "", err }
		}
	}
}

func (r conditions) atom() string {
	switch r.IntN(8) {
	case 6:
		return r.number() + r.one(" < ", " <= ", " == ", " != ", " >= ", " > ") + r.number()
	case 7:
		return r.text() + ".matches(" + r.one(`"^[a-z]+1$"`, `"(?i)boss"`, `""`, `"ä"`, `client.login`) + ")"
	case 0:
		return r.one(`client.tls`, `message.report`, `client.ip in nets.office`, `client.ip in nets.away`,
			`rcpt.known`, `message.size > 4000`, `true`, `false`, `int(client.helo) == 1`,
			`cidr("10.20.0.0/16").containsIP(client.ip)`, `cidr("2001:db8::/32").containsIP(client.ip)`, `cidr(client.helo).containsIP(client.ip)`)
	case 1:
		return r.text() + r.one(" == ", " != ") + r.text()
	case 2:
		return r.text() + r.one(".startsWith(", ".endsWith(", ".contains(") + r.text() + ")"
	case 3:
		return r.text() + " in " +
			r.one(`lists.ours`, `lists.away`, `lookups.fast`, `lookups.slow`, `lookups.away`, `["corp.example", "app1"]`, `["x", sender.domain]`)
	case 4:
		return fmt.Sprintf("dnsbl(%q, %s) != \"\"", r.one("full", "empty", "bad"), r.one("client.ip", "sender.domain"))
	}
	return fmt.Sprintf("dns.takes_mail(%s)", r.one("sender.domain", `"gone.example"`, `"bad.example"`, "rcpt"))
}

func (r conditions) condition(depth int) string {
	if depth == 0 || r.IntN(6) == 0 {
		return r.atom()
	}
	one, other := r.condition(depth-1), r.condition(depth-1)
	switch r.IntN(9) {
	case 0, 1, 2:
		return "(" + one + ") && (" + other + ")"
	case 3, 4, 5:
		return "(" + one + ") || (" + other + ")"
	case 6:
		return "!(" + one + ")"
	case 7:
		return "(" + r.atom() + " ? " + one + " : " + other + ")"
	}
	return `["full", "empty", "bad"].` + r.one("exists", "all", "exists_one") + `(z, dnsbl(z, client.ip) != "" ` + r.one("&&", "||") + " (" + one + "))"
}

// evalEagerly evaluates a program after resolving every query that it reaches.
func evalEagerly(p *program, f *Input) (ref.Val, error) {
	for {
		a := resolver{Activation: (*activation)(f), env: p.env, input: f, queries: f.Queries}
		value, _, err := p.cel.Eval(&a)
		if len(a.pending) == 0 {
			return value, err
		}
		for _, q := range a.pending {
			a.queries.resolve(q, &a)
		}
	}
}

// The fast path and the lazy interpreter give the same result as an evaluation that resolves every query.
func TestFastLazyAndEagerEvaluationAgree(t *testing.T) {
	w := newWorld(t)
	env, err := New(Names{
		Nets:  map[string][]netip.Prefix{"office": prefixes("10.20.0.0/16"), "away": nil},
		Lists: map[string][]string{"ours": {"corp.example", ".example.com", "boss@corp.example"}, "away": nil}, Lookups: []string{"slow", "fast", "away"},
		Hostname: "mx.corp.example", Environment: map[string]string{"SITE": "a, b"},
	})
	if err != nil {
		t.Fatal(err)
	}
	env.Bind(nil, nil, map[string]Table{"slow": w.table, "fast": w.fast})
	r := conditions{rand.New(rand.NewPCG(7, 23))}
	quick, failed, spared := 0, 0, 0
	for range 3000 {
		expr := r.condition(r.IntN(4))
		c, err := env.Condition(expr, ContentStageGroups()...)
		if err != nil {
			t.Fatalf("Condition(%s): %v", expr, err)
		}
		f := w.facts
		f.Helo, f.Login, f.TLS = r.one("app1", "1", "corp.example"), r.one("", "robot"), r.IntN(2) == 0
		f.ClientIP = netip.MustParseAddr(r.one("10.20.30.40", "::ffff:10.20.30.40", "192.0.2.1", "2001:db8::1"))
		f.Sender = mail.Address{}
		if r.IntN(3) > 0 {
			f.Sender = mail.Address{Local: r.one("Boss", "x"), Domain: r.one("corp.example", "bad.example")}
		}
		r.header(f)
		f.Vars = mail.Vars{}.With("team", r.one("", "app1", taint.Mark("a, b")))
		w.newTransaction()
		got, err := c.Eval(f)
		completed := len(w.asked) + len(w.table.asked)
		interpreted, ierr := c.eval((*activation)(f))
		w.newTransaction()
		want, werr := evalEagerly(c.program, f)
		if (err == nil) != (werr == nil) || (ierr == nil) != (werr == nil) || werr == nil && (types.Bool(got) != want || types.Bool(interpreted) != want) {
			t.Fatalf("%s\nEval() = %v, %v; interpreter = %v, %v; want the eager result %v, %v", expr, got, err, interpreted, ierr, want, werr)
		}
		if all := len(w.asked) + len(w.table.asked); completed > all {
			t.Fatalf("%s: Eval() made %d queries, want at most the %d of eager evaluation", expr, completed, all)
		} else if completed < all {
			spared++
		}
		if c.fastPath != nil {
			if _, ok := c.fastPath(f); ok {
				quick++
			}
		}
		if werr != nil {
			failed++
		}
	}
	if quick < 300 || failed < 100 || spared < 300 {
		t.Errorf("%d conditions took the fast path, %d failed and %d saved a query; want at least 300, 100 and 300", quick, failed, spared)
	}
}

// Text from tables, the environment and rules is trusted. Untrusted input stays marked wherever it has been
// stored.
func TestTaintSurvivesTablesAndVariables(t *testing.T) {
	w := newWorld(t)
	w.facts.Rcpt = mail.Address{Local: "a,b", Domain: "old.example"}
	w.facts.Vars = mail.Vars{}.With("own", "x, y").With("theirs", "to "+taint.Mark("a,b"))
	w.fast.texts = map[string]string{"old.example": "c@d, e@f", "boss@corp.example": "x, " + taint.Mark("p,q") + "@new.example"}
	for expr, want := range map[string]string{
		`lookups.fast.find(rcpt.domain)`:                           "c@d, e@f",
		`lookups.fast.find(sender)`:                                "x, p‹,›q@new.example",
		`lookups.fast.find("none", rcpt.local + ", x")`:            "a‹,›b, x",
		`lookups.fast.find("none", "a, b")`:                        "a, b",
		`lookups.fast.get(rcpt.domain).replace(",", ";")`:          "c@d; e@f",
		`[rcpt.domain].map(d, lookups.fast.find(d)).join("|")`:     "c@d, e@f",
		`[rcpt.local].filter(d, !(d in lookups.fast)).join("|")`:   "a‹,›b",
		`vars.own + vars["theirs"] + vars.none`:                    "x, yto a‹,›b",
		`env.SITE + ", " + hostname`:                               "a, b, mx.corp.example",
		`rcpt`:                                                     "a‹,›b@old.example",
		`client.certificate + client.helo`:                         "app1",
		`"theirs" in vars && !("none" in vars) ? vars.theirs : ""`: "to a‹,›b",
	} {
		text, err := w.env.Text(expr)
		if err != nil {
			t.Errorf("Text(%s): %v", expr, err)
			continue
		}
		marked, err := text.EvalMarked(w.facts)
		if got := strings.Replace(showMarkers(marked), `"a‹,›b"`, "a‹,›b", 1); got != want || err != nil {
			t.Errorf("%s: Marked() = %s, %v; want %s", expr, got, err, want)
		}
		if plain, err := text.Eval(w.facts); plain != taint.Unmark(marked) || err != nil {
			t.Errorf("%s: Eval() = %q, %v; want %q", expr, plain, err, taint.Unmark(marked))
		}
	}
}

func TestFastPathStringsMatchInterpreter(t *testing.T) {
	w := newWorld(t)
	r := conditions{rand.New(rand.NewPCG(5, 6))}
	quick := 0
	for range 500 {
		expr := r.text()
		text, err := w.env.Text(expr, ContentStageGroups()...)
		if err != nil {
			t.Fatalf("Text(%s): %v", expr, err)
		}
		r.header(w.facts)
		w.newTransaction()
		got, err := text.Eval(w.facts)
		marked, _ := text.EvalMarked(w.facts) // it fails whenever Eval does
		if text.fastPath != nil {
			quick++
		}
		text.fastPath = nil
		w.newTransaction()
		want, werr := text.Eval(w.facts)
		if got != want || taint.Unmark(marked) != want || (err == nil) != (werr == nil) {
			t.Errorf("%s: Eval() = %q, %v; want the interpreter's %q, %v", expr, got, err, want, werr)
		}
	}
	if quick < 200 {
		t.Errorf("%d of 500 expressions have a fast path, want at least 200", quick)
	}
}

// The fast path must not confuse the address with the recipient.
func TestFastPathAddressesMatchInterpreter(t *testing.T) {
	w := newWorld(t)
	w.fast.texts = map[string]string{"ann@old.example": "a, b"}
	for _, a := range []mail.Address{{}, {Local: "Ann", Domain: "old.example"}, w.facts.Rcpt} {
		f := &AddressInput{Input: w.facts, Address: a}
		for _, expr := range []string{`address`, `address.local`, `address.domain`, `address.address`, `lookups.fast.get(address)`} {
			text, err := w.env.AddressText(expr)
			c, cerr := w.env.AddressCondition(expr + `.lowerAscii().contains("a")`)
			if err != nil || cerr != nil || text.fastPath == nil || c.condition.fastPath == nil {
				t.Fatalf("%s: compile errors %v, %v; want none, and a fast path", expr, err, cerr)
			}
			query := func() string {
				marked, err := text.EvalMarked(f)
				matched, cerr := c.Eval(f)
				return fmt.Sprint(marked, err, matched, cerr)
			}
			got := query()
			text.fastPath, c.condition.fastPath = nil, nil
			if want := query(); got != want {
				t.Errorf("%s for %s = %s, want the interpreter's %s", expr, a, got, want)
			}
		}
	}
}

// FuzzAsking checks that no expression panics, and that lazy and eager evaluation agree.
func FuzzAsking(f *testing.F) {
	w := newWorld(f)
	f.Add(`lookups.slow.find([sender, dyn(client.ip)], vars.x) == "x" || dnsbl("bad", rcpt) != ""`)
	f.Add(`["full", "bad"].map(z, dnsbl(z, client.ip)).exists(r, r in lookups.fast)`)
	f.Add(`{"a": rcpt.known}["a"] ? dns.takes_mail(sender) : dyn(lookups.slow) == dyn(1)`)
	f.Fuzz(func(t *testing.T, expr string) {
		c, err := w.env.Condition(expr)
		if err != nil || c.program == nil {
			return
		}
		w.newTransaction()
		got, err := c.Eval(w.facts)
		w.newTransaction()
		want, werr := evalEagerly(c.program, w.facts)
		if (err == nil) != (werr == nil) || err == nil && types.Bool(got) != want {
			t.Errorf("%s: Eval() = %v, %v; want the eager result %v, %v", expr, got, err, want, werr)
		}
	})
}
