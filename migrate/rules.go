package migrate

import (
	"fmt"
	"strings"

	"quorumta/internal/lazyregexp"
)

// Step is one restriction of another MTA: an action for mail that matches a condition.
type Step struct {
	Name string
	If   Expression
	// Action is accept, reject, defer, discard or hold. If it is empty, the step only has side effects.
	Action string
	// Reply is the template of the SMTP reply.
	Reply string
	// Verdict is an expression that yields the action at run time, such as an access table lookup.
	Verdict Expression
	// OKEndsList reports whether a verdict of OKEndsList ends the list, as accept does.
	OKEndsList bool
	// IsPlaceholder marks a placeholder for a restriction that cannot be converted. Later steps are still generated,
	// and take effect once the placeholder is removed.
	IsPlaceholder bool
	// Continues marks a step after which evaluation continues, whatever its action.
	Continues bool
	// Source is the source line of the step.
	Source ReportEntry
	// Effects holds additional keys of the rule, such as set, headers_add, delay and dry_run.
	Effects Mapping
}

// StepsToRules converts one restriction list to policy rules that apply under the condition scopeCond. Only the last list
// of a stage can accept mail. In an earlier list, an accept just skips the rest of that list, so its negated
// condition is added to the following rules.
func StepsToRules(steps []Step, scopeCond Expression, last bool) []Mapping {
	rows := []Mapping{}
	// undecided is true for mail that no earlier step of the list has decided.
	undecided := Always()
	for _, s := range steps {
		if undecided.IsNever() {
			break
		}
		if s.If.Text == "" {
			s.If = Always()
		}
		cond := And(scopeCond, And(undecided, s.If))
		if cond.IsNever() {
			continue
		}
		row := Mapping{{"name", s.Name}, {"", s.Source}}.withIf(cond)
		switch {
		case s.Verdict.Text != "":
			if canHaveEffect(s.Verdict) {
				rows = append(rows, append(row.With("verdict", s.Verdict.Text), s.Effects...))
			}
			if ok := And(s.If, verdictIsOK(s.Verdict)); s.OKEndsList && !ok.IsNever() {
				if last {
					rows = append(rows, Mapping{{"name", s.Name + " OK"}, {"", s.Source}}.withIf(And(scopeCond, And(undecided, ok))).With("do", "accept"))
				} else {
					undecided = And(undecided, Not(ok))
				}
			}
		case s.Action == "accept" && !last:
			if len(s.Effects) > 0 {
				rows = append(rows, append(row, s.Effects...))
			}
			undecided = And(undecided, Not(s.If))
		default:
			rows = append(rows, append(row.With("do", s.Action).With("reply", s.Reply), s.Effects...))
			if s.Action != "" && s.If.IsAlways() && !s.IsPlaceholder && !s.Continues {
				undecided = Never()
			}
		}
	}
	return rows
}

// okVerdict matches a verdict of OK or PERMIT.
var okVerdict = lazyregexp.New(`(?i)^(ok|permit)\b`)

// verdictIsOK returns a condition that verdict is OK. A computed verdict that involves neither a lookup nor a
// policy service is never considered OK.
func verdictIsOK(verdict Expression) Expression {
	return TestString(verdict, okVerdict.MatchString, func(e Expression) Expression {
		if !strings.Contains(e.Text, "lookups.") && !strings.Contains(e.Text, "policy_service(") {
			return Never()
		}
		return e.Call("matches", Text(okVerdict.String()))
	})
}

// canHaveEffect reports whether verdict can evaluate to something other than OK, DUNNO or the empty string.
func canHaveEffect(verdict Expression) bool {
	return !TestString(verdict, func(text string) bool {
		return text != "" && !okVerdict.MatchString(text) && !strings.EqualFold(text, "DUNNO")
	}, func(Expression) Expression { return Always() }).IsNever()
}

// withIf returns the row with an "if" key, unless the condition is always true.
func (m Mapping) withIf(condition Expression) Mapping {
	if condition.IsAlways() {
		return m
	}
	return m.With("if", condition.Text)
}

// WithCondition returns the row with an "if" key for c, unless c is always true.
func (m Mapping) WithCondition(c Expression) Mapping { return m.withIf(c) }

// PlaceholderStep returns the step that replaces a restriction that cannot be converted. It defers mail that
// matches when, until an operator has reviewed the rule.
func PlaceholderStep(name string, cond Expression) Step {
	return Step{Name: name, If: cond, Action: "defer", Reply: placeholderReply, IsPlaceholder: true}
}

// placeholderReply is the SMTP reply of a placeholder rule. It also serves to recognize such rules.
const placeholderReply = "451 4.7.1 Try again later"

// NameAllocator allocates unique names.
type NameAllocator map[string]int

// Reserve reserves and returns preferred, with a numeric suffix if that name is already taken.
func (n NameAllocator) Reserve(preferred string) string {
	name := preferred
	for i := n[preferred] + 1; n[name] > 0; i++ {
		name = fmt.Sprintf("%s%d", preferred, i)
		n[preferred] = i
	}
	n[name] = 1
	return name
}

// Identifier converts text to a valid identifier of the policy language.
func Identifier(text string) string {
	name := strings.Trim(strings.Map(func(r rune) rune {
		if (r >= 'a' && r <= 'z') || (r >= '0' && r <= '9') || r == '_' {
			return r
		}
		return '_'
	}, strings.ToLower(text)), "_")
	if name == "" || name[0] <= '9' || reservedWords[name] {
		name = "t_" + name
	}
	return name
}

// reservedWords holds the keywords of the policy language, which cannot be identifiers.
var reservedWords = map[string]bool{
	"as": true, "break": true, "const": true, "continue": true, "else": true, "false": true, "for": true, "function": true,
	"if": true, "import": true, "in": true, "let": true, "loop": true, "namespace": true, "null": true, "package": true,
	"return": true, "true": true, "var": true, "void": true, "while": true,
}
