package migrate

import (
	"strconv"
	"strings"

	"quorumta/internal/lazyregexp"
)

// Expression is the source text of an expression in the policy language. It tracks the precedence of its
// outermost operator, so that parentheses are added only where needed.
type Expression struct {
	Text       string
	precedence precedence
	// parts holds the operands if the expression is a string concatenation.
	parts []Expression
	// conditional holds the condition and both branches if the expression is a conditional.
	conditional []Expression
}

// precedence ranks operators from the loosest binding to the tightest.
type precedence int

const (
	bindsConditional precedence = iota
	bindsOr
	bindsAnd
	bindsRelation
	bindsSum
	bindsMember
)

// Boolean literals, which And, Or, Not and Conditional simplify away.
const (
	always = "true"
	never  = "false"
)

// Always returns the condition that is always true.
func Always() Expression { return Member(always) }

// Never returns the condition that is always false.
func Never() Expression { return Member(never) }

// Condition wraps the source text of a condition whose outermost operator is unknown. It is parenthesized
// whenever it is used as an operand.
func Condition(text string) Expression { return Expression{Text: text, precedence: bindsConditional} }

// Member wraps source text that never needs parentheses, such as a name, a call or a literal.
func Member(text string) Expression { return Expression{Text: text, precedence: bindsMember} }

// Relation returns the binary expression "left operator right", normally a comparison or an "in" test.
func Relation(left Expression, operator string, right Expression) Expression {
	return Expression{Text: left.asOperand(bindsSum) + " " + operator + " " + right.asOperand(bindsSum), precedence: bindsRelation}
}

// Text returns a string literal.
func Text(s string) Expression { return Member(quote(s)) }

// quote returns s as a string literal, using a raw literal where that avoids doubling backslashes.
func quote(s string) string {
	if strings.Contains(s, `\`) && !strings.ContainsAny(s, "\"\n\r") && !strings.HasSuffix(s, `\`) {
		return `r"` + s + `"`
	}
	return strconv.Quote(s)
}

// Constant returns the value of e if e is a string literal.
func (e Expression) Constant() (text string, ok bool) {
	if raw, found := strings.CutPrefix(e.Text, `r"`); found && strings.Count(raw, `"`) == 1 && strings.HasSuffix(raw, `"`) {
		return strings.TrimSuffix(raw, `"`), true
	}
	if !strings.HasPrefix(e.Text, `"`) || e.precedence != bindsMember {
		return "", false
	}
	text, err := strconv.Unquote(e.Text)
	return text, err == nil
}

// IsAlways reports whether e is the literal true.
func (e Expression) IsAlways() bool { return e.Text == always }

// IsNever reports whether e is the literal false.
func (e Expression) IsNever() bool { return e.Text == never }

var (
	// comparisonPattern matches an expression whose outermost operator is certain to be a comparison.
	comparisonPattern = lazyregexp.New(`^([\w.]+|lookups\.[^=!<>]*)( == | != | > | <= | < | >= )("[^"]*"|[\w.]+)$`)
	// negatedOperators maps each comparison operator to its negation.
	negatedOperators = map[string]string{" == ": " != ", " != ": " == ", " > ": " <= ", " <= ": " > ", " < ": " >= ", " >= ": " < "}
)

// asOperand returns the text of e, in parentheses if e binds more loosely than b.
func (e Expression) asOperand(b precedence) string {
	if e.precedence < b {
		return "(" + e.Text + ")"
	}
	return e.Text
}

// Call returns the method call e.method(arguments).
func (e Expression) Call(method string, arguments ...Expression) Expression {
	return Member(e.asOperand(bindsMember) + "." + method + "(" + commaSeparated(arguments) + ")")
}

// Index returns the list element e[i].
func (e Expression) Index(i int) Expression {
	return Member(e.asOperand(bindsMember) + "[" + strconv.Itoa(i) + "]")
}

// Function returns the function call name(arguments).
func Function(name string, arguments ...Expression) Expression {
	return Member(name + "(" + commaSeparated(arguments) + ")")
}

// List returns a list literal.
func List(members ...Expression) Expression { return Member("[" + commaSeparated(members) + "]") }

// commaSeparated joins the source texts of list with commas.
func commaSeparated(list []Expression) string {
	texts := make([]string, len(list))
	for i, e := range list {
		texts[i] = e.Text
	}
	return strings.Join(texts, ", ")
}

// And returns a && b, simplified if an operand is constant or both are identical.
func And(a, b Expression) Expression {
	switch {
	case a.IsNever() || b.IsNever():
		return Never()
	case a.IsAlways() || a.Text == b.Text:
		return b
	case b.IsAlways():
		return a
	}
	return Expression{Text: a.asOperand(bindsAnd) + " && " + b.asOperand(bindsAnd), precedence: bindsAnd}
}

// Or returns a || b, simplified if an operand is constant or both are identical.
func Or(a, b Expression) Expression {
	switch {
	case a.IsAlways() || b.IsAlways():
		return Always()
	case a.IsNever() || a.Text == b.Text:
		return b
	case b.IsNever():
		return a
	}
	return Expression{Text: a.asOperand(bindsOr) + " || " + b.asOperand(bindsOr), precedence: bindsOr}
}

// Not returns the negation of e. It inverts simple comparisons and removes double negations.
func Not(e Expression) Expression {
	if e.IsAlways() {
		return Never()
	}
	if e.IsNever() {
		return Always()
	}
	if m := comparisonPattern.FindStringSubmatch(e.Text); m != nil && e.precedence == bindsRelation {
		return Expression{Text: m[1] + negatedOperators[m[2]] + m[3], precedence: bindsRelation}
	}
	if inner, ok := strings.CutPrefix(e.Text, "!"); ok && e.precedence == bindsMember {
		if strings.HasPrefix(inner, "(") && strings.HasSuffix(inner, ")") {
			return Expression{Text: inner[1 : len(inner)-1], precedence: bindsConditional}
		}
		return Member(inner)
	}
	return Member("!" + e.asOperand(bindsMember))
}

// Conditional returns "condition ? then : otherwise", simplified if the condition is constant or the branches are
// identical.
func Conditional(condition, then, otherwise Expression) Expression {
	switch {
	case condition.IsAlways() || then.Text == otherwise.Text:
		return then
	case condition.IsNever():
		return otherwise
	}
	return Expression{
		Text:       condition.asOperand(bindsOr) + " ? " + then.asOperand(bindsOr) + " : " + otherwise.Text,
		precedence: bindsConditional, conditional: []Expression{condition, then, otherwise},
	}
}

// TestString returns a condition on the string expression e. A literal is decided immediately by known, each
// branch of a conditional is tested separately, and any other expression is passed to build.
func TestString(e Expression, known func(string) bool, build func(Expression) Expression) Expression {
	if text, ok := e.Constant(); ok {
		if known(text) {
			return Always()
		}
		return Never()
	}
	if e.conditional == nil {
		return build(e)
	}
	then := TestString(e.conditional[1], known, build)
	otherwise := TestString(e.conditional[2], known, build)
	return Or(And(e.conditional[0], then), And(Not(e.conditional[0]), otherwise))
}

// Concat returns the concatenation of string expressions, merging adjacent literals.
func Concat(list ...Expression) Expression {
	var parts []Expression
	for _, e := range list {
		text, constant := e.Constant()
		if constant && text == "" {
			continue
		}
		if before := len(parts) - 1; constant && before >= 0 {
			if t, ok := parts[before].Constant(); ok {
				parts[before] = Text(t + text)
				continue
			}
		}
		parts = append(parts, e)
	}
	switch len(parts) {
	case 0:
		return Text("")
	case 1:
		return parts[0]
	}
	texts := make([]string, len(parts))
	for i, e := range parts {
		texts[i] = e.asOperand(bindsSum)
	}
	return Expression{Text: strings.Join(texts, " + "), precedence: bindsSum, parts: parts}
}

// Template returns e in template syntax: literals appear as plain text and other parts as ${…}.
func (e Expression) Template() string {
	if text, ok := e.Constant(); ok {
		return text
	}
	if e.parts == nil {
		return "${" + e.Text + "}"
	}
	var b strings.Builder
	for _, part := range e.parts {
		b.WriteString(part.Template())
	}
	return b.String()
}

// PossibleLiterals returns the string literals that e can evaluate to. Branches that are not literals are ignored.
func (e Expression) PossibleLiterals() []string {
	if text, ok := e.Constant(); ok {
		return []string{text}
	}
	if e.conditional == nil {
		return nil
	}
	return append(e.conditional[1].PossibleLiterals(), e.conditional[2].PossibleLiterals()...)
}

// Replace returns e with the literal old replaced by the literal replacement, in e itself or in its conditional
// branches.
func (e Expression) Replace(old, replacement string) Expression {
	if text, ok := e.Constant(); ok && text == old {
		return Text(replacement)
	}
	if e.conditional == nil {
		return e
	}
	return Conditional(e.conditional[0], e.conditional[1].Replace(old, replacement), e.conditional[2].Replace(old, replacement))
}

// EqualFold returns a condition that e equals text, ignoring case.
func EqualFold(e Expression, text string) Expression {
	return TestString(e, func(is string) bool { return strings.EqualFold(is, text) }, func(e Expression) Expression {
		return Relation(e.Call("upperAscii"), "==", Text(strings.ToUpper(text)))
	})
}
