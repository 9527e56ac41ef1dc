package migrate

import (
	"fmt"
	"regexp"
	"strings"
)

// Step is a restriction of another relay: what happens to mail for which the
// condition holds.
type Step struct {
	Name string
	If   Expression
	// Do is accept, reject, defer, discard or hold; none has effects only.
	Do string
	// Reply is what the client is told; a template.
	Reply string
	// Verdict is a text that decides; OK in it ends the list where OK is true.
	Verdict Expression
	// OK is whether a verdict of OK ends the list, as accept does.
	OK bool
	// Missing marks a step in the place of a restriction that cannot be said. Those
	// behind it are written, too: they count once it is gone.
	Missing bool
	// GoesOn marks a step after which the next one is asked, whatever it does.
	GoesOn bool
	// From is the line that the step comes from.
	From Line
	// Effects are further keys of the rule: set, headers_add, delay, dry_run.
	Effects Row
}

// Rules are the steps of a list as rules of a stage. A list of which the last one is
// not the last has no say about acceptance: after its accept the next list goes on,
// so that what stands behind an accept is asked of the others only.
func Rules(steps []Step, here Expression, last bool) []Row {
	rows := []Row{}
	open := Always()
	for _, s := range steps {
		if open.IsNever() {
			break
		}
		if s.If.Text == "" {
			s.If = Always()
		}
		when := And(here, And(open, s.If))
		if when.IsNever() {
			continue
		}
		row := Row{{"name", s.Name}, {"", s.From}}.withIf(when)
		switch {
		case s.Verdict.Text != "":
			if decides(s.Verdict) {
				rows = append(rows, append(row.With("verdict", s.Verdict.Text), s.Effects...))
			}
			switch ok := And(s.If, approves(s.Verdict)); {
			case !s.OK || ok.IsNever():
			case last:
				rows = append(rows, Row{{"name", s.Name + " OK"}, {"", s.From}}.withIf(And(here, And(open, ok))).With("do", "accept"))
			default:
				open = And(open, Not(ok))
			}
		case s.Do == "accept" && !last:
			if len(s.Effects) > 0 {
				rows = append(rows, append(row, s.Effects...))
			}
			open = And(open, Not(s.If))
		default:
			rows = append(rows, append(row.With("do", s.Do).With("reply", s.Reply), s.Effects...))
			if s.Do != "" && s.If.IsAlways() && !s.Missing && !s.GoesOn {
				open = Never()
			}
		}
	}
	return rows
}

// approving finds a verdict that is OK.
var approving = regexp.MustCompile(`(?i)^(ok|permit)\b`)

// approves holds where a verdict is OK. What is made of constants and the key is none.
func approves(verdict Expression) Expression {
	return Test(verdict, approving.MatchString, func(e Expression) Expression {
		if !strings.Contains(e.Text, "lookups.") && !strings.Contains(e.Text, "policy_service(") {
			return Never()
		}
		return e.Call("matches", Text(approving.String()))
	})
}

// decides reports whether a verdict may be more than OK: one of constants alone may not.
func decides(verdict Expression) bool {
	return !Test(verdict, func(text string) bool {
		return text != "" && !approving.MatchString(text) && !strings.EqualFold(text, "DUNNO")
	}, func(Expression) Expression { return Always() }).IsNever()
}

func (r Row) withIf(condition Expression) Row {
	if condition.IsAlways() {
		return r
	}
	return r.With("if", condition.Text)
}

// Condition adds a condition to a row, unless it always holds.
func (r Row) Condition(c Expression) Row { return r.withIf(c) }

// Unsaid is the step in the place of a restriction that cannot be said: whoever it
// might have refused waits until an operator has decided.
func Unsaid(name string, when Expression) Step {
	return Step{Name: name, If: when, Do: "defer", Reply: unsaid, Missing: true}
}

// unsaid is the reply of a rule that stands for one that cannot be said.
const unsaid = "451 4.7.1 Try again later"

// Names gives names that nobody else has.
type Names map[string]int

// New is a name for rows, the wanted one if it is free.
func (n Names) New(wanted string) string {
	name := wanted
	for i := n[wanted] + 1; n[name] > 0; i++ {
		name, n[wanted] = fmt.Sprintf("%s%d", wanted, i), i
	}
	n[name] = 1
	return name
}

// Identifier makes of a text a name that expressions can use.
func Identifier(text string) string {
	name := strings.Trim(strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= '0' && r <= '9' || r == '_' {
			return r
		}
		return '_'
	}, strings.ToLower(text)), "_")
	if name == "" || name[0] <= '9' || reserved[name] {
		name = "t_" + name
	}
	return name
}

// reserved are words of the condition language that are no names.
var reserved = map[string]bool{
	"as": true, "break": true, "const": true, "continue": true, "else": true, "false": true, "for": true, "function": true,
	"if": true, "import": true, "in": true, "let": true, "loop": true, "namespace": true, "null": true, "package": true,
	"return": true, "true": true, "var": true, "void": true, "while": true,
}
