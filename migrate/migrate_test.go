package migrate

import (
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// Any string survives being written as YAML and parsed again.
func TestStringsRoundTripThroughYAML(t *testing.T) {
	for _, text := range []string{
		"a", "a b", "a: b", "a:", ":25", "*", "!x", "- a", "a #b", "#a", `"a"`, "'", `a\b`, `a"b'c`, "a,b", "[a]", "{a}", "a\nb", "\tx",
		"é", "::1", "10:30:59", "${a}", "x ", " x", "=", "|", ">", "%a", "@a", "`a`", "a\x00b", "0.0.0.0/0", "~", "?a", "a=? b=?",
	} {
		var back struct {
			Flow struct{ A []yaml.Node } `yaml:"flow"`
			List []struct {
				Text yaml.Node `yaml:"text"`
			} `yaml:"list"`
		}
		r := &Result{Sections: Mapping{{"flow", Mapping{{"a", []string{text, "b"}}}}, {"list", []Mapping{{{"text", text}}}}}}
		if err := yaml.Unmarshal([]byte(r.Format("x", "")), &back); err != nil {
			t.Errorf("cannot parse the YAML written for %q: %v\n%s", text, err, r.Format("x", ""))
			continue
		}
		if len(back.Flow.A) != 2 || back.Flow.A[0].Value != text || back.List[0].Text.Value != text {
			t.Errorf("wrote %q, but parsed it back as %q (flow style) and %q (list item)", text, back.Flow.A[0].Value, back.List[0].Text.Value)
		}
	}
}

func TestExpressionsAreSimplifiedAndParenthesized(t *testing.T) {
	a, b, c := Member("a"), Member("b"), Member("c")
	is := Relation(Member("x.y"), "==", Text("z"))
	for want, e := range map[string]Expression{
		"a && (b || c)":           And(a, Or(b, c)),
		"a && b || c":             Or(And(a, b), c),
		"!(a && b)":               Not(And(a, b)),
		"a || b":                  Not(Not(Or(a, b))),
		"a":                       And(Always(), Or(Never(), a)),
		"false":                   And(a, Never()),
		`x.y != "z"`:              Not(is),
		`!(a in b)`:               Not(Relation(a, "in", b)),
		`(a ? b : c) == "x"`:      Relation(Conditional(a, b, c), "==", Text("x")),
		`(a + "x").f()`:           Concat(a, Text("x")).Call("f"),
		`r"a\d"`:                  Text(`a\d`),
		`"a\\\"b"`:                Text(`a\"b`),
		`"xy" + a`:                Concat(Text("x"), Text("y"), a, Text("")),
		`!(x.y == "a, b" || a)`:   Not(Or(Relation(Member("x.y"), "==", Text("a, b")), a)),
		`a && x.y != "z" ? b : c`: Conditional(And(a, Not(is)), b, c),
	} {
		if e.Text != want {
			t.Errorf("expression = %s, want %s", e.Text, want)
		}
	}
	if got := Concat(a, Text(" x "), b).Template(); got != "${a} x ${b}" {
		t.Errorf("Template() = %s, want ${a} x ${b}", got)
	}
}

// An accept in a list other than the last only skips the rest of that list. Steps after a placeholder are
// still generated.
func TestOnlyTheLastListAcceptsMail(t *testing.T) {
	own := Relation(Member("client.ip"), "in", Member("nets.own"))
	steps := []Step{
		{Name: "own", If: own, Action: "accept"}, PlaceholderStep("odd", Member("x")), {Name: "rest", Action: "reject"}, {Name: "never", Action: "accept"},
	}
	text := func(last bool) string {
		var list []string
		for _, row := range StepsToRules(steps, Always(), last) {
			list = append(list, formatFlow(row))
		}
		return strings.Join(list, "\n")
	}
	if got, want := text(true), `{name: own, if: client.ip in nets.own, do: accept}
{name: odd, if: x, do: defer, reply: 451 4.7.1 Try again later}
{name: rest, do: reject}`; got != want {
		t.Errorf("Rules(last=true) =\n%s\nwant\n%s", got, want)
	}
	if got, want := text(false), `{name: odd, if: "!(client.ip in nets.own) && x", do: defer, reply: 451 4.7.1 Try again later}
{name: rest, if: "!(client.ip in nets.own)", do: reject}`; got != want {
		t.Errorf("Rules(last=false) =\n%s\nwant\n%s", got, want)
	}
}

// Rules that fail validation are removed. Unless leaveOut is set, a restriction becomes a deferral: of the
// mail that matches its condition or, if the condition is invalid too, of all mail.
func TestUnsupportedRulesAreRemovedOrDeferred(t *testing.T) {
	make := func() *Result {
		return &Result{
			Rcpt: StepsToRules([]Step{
				{Name: "own", If: Member("own"), Action: "accept"},
				{Name: "odd", If: Member("known"), Verdict: Member("odd()")},
				{Name: "worse", If: Member("odd()"), Action: "reject", Reply: "550 no"},
				{Name: "odd accept", If: Member("odd()"), Action: "accept"},
				{Name: "rest", Action: "accept"},
			}, Always(), true),
			Rates: []Mapping{Mapping{{"name", "r"}}.WithSource(ReportEntry{Option: "rate"})},
		}
	}
	check := func(text string) (errs []ValidationError) {
		for i, line := range strings.Split(text, "\n") {
			if strings.Contains(line, "odd()") || line == "rates:" {
				errs = append(errs, ValidationError{Line: i + 1, Message: "unknown"})
			}
		}
		return errs
	}
	for leaveOut, want := range map[bool]string{
		false: `policy:
  rcpt:
    - {name: own, if: own, do: accept}
    - {name: odd, if: known, do: defer, reply: 451 4.7.1 Try again later}
    - {name: worse, do: defer, reply: 451 4.7.1 Try again later}
    - {name: rest, do: accept}
`,
		true: `policy:
  rcpt:
    - {name: own, if: own, do: accept}
    - {name: rest, do: accept}
`,
	} {
		r := make()
		r.RemoveUnsupported("", leaveOut, check)
		if _, got, _ := strings.Cut(r.Format("", ""), "every key.\n"); strings.TrimLeft(got, "\n") != want {
			t.Errorf("leaveOut=%v: configuration is\n%s\nwant\n%s", leaveOut, got, want)
		}
		if n := r.Report.Count(MorePermissive) + r.Report.Count(Stricter); n != 3 {
			t.Errorf("leaveOut=%v: report has %d open or stricter lines, want 3: %v", leaveOut, n, r.Report)
		}
	}
}

// An unsupported rule whose placeholder is dropped is reported as more open.
func TestDroppedPlaceholderIsReportedAsMoreOpen(t *testing.T) {
	from := ReportEntry{File: "main.cf", Line: 3, Option: "odd"}
	var r Result
	r.Rcpt = StepsToRules([]Step{
		{Name: "odd", Verdict: Member("odd()"), Source: from}, {Name: "own", If: Member("own"), Action: "accept", Source: from},
	}, Always(), true)
	r.RemoveUnsupported("", false, func(text string) []ValidationError {
		if before, _, found := strings.Cut(text, "odd()"); found {
			return []ValidationError{{Line: strings.Count(before, "\n") + 1, Message: "unknown"}}
		}
		return nil
	})
	r.DropPlaceholders("", func(string) bool { return false })
	if len(r.Rcpt) != 1 || len(r.Report) != 1 || r.Report[0].Outcome != MorePermissive || strings.Contains(r.Report[0].Reason, "deferred") {
		t.Errorf("rules = %v, report = %v; want one rule, and one entry that is more open", r.Rcpt, r.Report)
	}
}

func TestReportLinesAreReadable(t *testing.T) {
	long := strings.Repeat("expression ", 40)
	for got, want := range map[string]string{
		shortenMiddle(long+"end", 45): "expression expression … end",
		ReportEntry{File: "main.cf", Outcome: Partial, Option: "a (default)", Reason: "b"}.String():        "main.cf: partly: a (default): b",
		describeRows("rule", []Mapping{Mapping{}.With("name", "r").With("if", long).With("do", "reject")}): `the rule "r" rejects if its condition holds`,
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
