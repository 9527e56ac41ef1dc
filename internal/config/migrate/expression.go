package migrate

import (
	"regexp"
	"strconv"
	"strings"
)

// Expression is one of the condition language, with how tightly its outermost
// operator binds, so that it gets parentheses only where it needs them.
type Expression struct {
	Text  string
	binds binding
	// parts are the texts that it joins, if it does.
	parts []Expression
	// choice has the condition, and the two of which it chooses one.
	choice []Expression
}

// binding orders operators, the loosest first.
type binding int

const (
	bindsChoice binding = iota
	bindsOr
	bindsAnd
	bindsRelation
	bindsSum
	bindsMember
)

// Constants that conditions are simplified with.
const (
	always = "true"
	never  = "false"
)

// Always and Never are conditions that hold for all, and for nobody.
func Always() Expression { return Member(always) }

// Never is a condition that holds for nobody.
func Never() Expression { return Member(never) }

// Condition is one that was written before, whatever its outermost operator is.
func Condition(text string) Expression { return Expression{Text: text, binds: bindsChoice} }

// Member is an expression that can stand before a dot: a name, a call, a constant.
func Member(text string) Expression { return Expression{Text: text, binds: bindsMember} }

// Relation is a comparison, or a test with "in".
func Relation(left Expression, operator string, right Expression) Expression {
	return Expression{Text: left.within(bindsSum) + " " + operator + " " + right.within(bindsSum), binds: bindsRelation}
}

// Text is a constant text.
func Text(s string) Expression { return Member(quote(s)) }

// quote writes a text as a constant: raw where backslashes would be doubled.
func quote(s string) string {
	if strings.Contains(s, `\`) && !strings.ContainsAny(s, "\"\n\r") && !strings.HasSuffix(s, `\`) {
		return `r"` + s + `"`
	}
	return strconv.Quote(s)
}

// Constant is the text that an expression always is.
func (e Expression) Constant() (text string, ok bool) {
	if raw, found := strings.CutPrefix(e.Text, `r"`); found && strings.Count(raw, `"`) == 1 && strings.HasSuffix(raw, `"`) {
		return strings.TrimSuffix(raw, `"`), true
	}
	if !strings.HasPrefix(e.Text, `"`) || e.binds != bindsMember {
		return "", false
	}
	text, err := strconv.Unquote(e.Text)
	return text, err == nil
}

// IsAlways reports whether a condition holds for all.
func (e Expression) IsAlways() bool { return e.Text == always }

// IsNever reports whether a condition holds for nobody.
func (e Expression) IsNever() bool { return e.Text == never }

var (
	// comparison is one whose operator is certain to be its outermost.
	comparison = regexp.MustCompile(`^([\w.]+|lookups\.[^=!<>]*)( == | != | > | <= | < | >= )("[^"]*"|[\w.]+)$`)
	// opposite has what holds where an operator does not.
	opposite = map[string]string{" == ": " != ", " != ": " == ", " > ": " <= ", " <= ": " > ", " < ": " >= ", " >= ": " < "}
)

func (e Expression) within(b binding) string {
	if e.binds < b {
		return "(" + e.Text + ")"
	}
	return e.Text
}

// Call is a method of the expression.
func (e Expression) Call(method string, arguments ...Expression) Expression {
	return Member(e.within(bindsMember) + "." + method + "(" + joined(arguments) + ")")
}

// Index is a member of a list.
func (e Expression) Index(i int) Expression {
	return Member(e.within(bindsMember) + "[" + strconv.Itoa(i) + "]")
}

// Function is a call of a function.
func Function(name string, arguments ...Expression) Expression {
	return Member(name + "(" + joined(arguments) + ")")
}

// List is a list of expressions.
func List(members ...Expression) Expression { return Member("[" + joined(members) + "]") }

func joined(list []Expression) string {
	texts := make([]string, len(list))
	for i, e := range list {
		texts[i] = e.Text
	}
	return strings.Join(texts, ", ")
}

// And holds where both do.
func And(a, b Expression) Expression {
	switch {
	case a.IsNever() || b.IsNever():
		return Never()
	case a.IsAlways() || a.Text == b.Text:
		return b
	case b.IsAlways():
		return a
	}
	return Expression{Text: a.within(bindsAnd) + " && " + b.within(bindsAnd), binds: bindsAnd}
}

// Or holds where one of them does.
func Or(a, b Expression) Expression {
	switch {
	case a.IsAlways() || b.IsAlways():
		return Always()
	case a.IsNever() || a.Text == b.Text:
		return b
	case b.IsNever():
		return a
	}
	return Expression{Text: a.within(bindsOr) + " || " + b.within(bindsOr), binds: bindsOr}
}

// Not holds where the other does not.
func Not(e Expression) Expression {
	if e.IsAlways() {
		return Never()
	}
	if e.IsNever() {
		return Always()
	}
	if m := comparison.FindStringSubmatch(e.Text); m != nil && e.binds == bindsRelation {
		return Expression{Text: m[1] + opposite[m[2]] + m[3], binds: bindsRelation}
	}
	if inner, ok := strings.CutPrefix(e.Text, "!"); ok && e.binds == bindsMember {
		if strings.HasPrefix(inner, "(") && strings.HasSuffix(inner, ")") {
			return Expression{Text: inner[1 : len(inner)-1], binds: bindsChoice}
		}
		return Member(inner)
	}
	return Member("!" + e.within(bindsMember))
}

// Choice is one expression where the condition holds, and else the other.
func Choice(condition, then, otherwise Expression) Expression {
	switch {
	case condition.IsAlways() || then.Text == otherwise.Text:
		return then
	case condition.IsNever():
		return otherwise
	}
	return Expression{
		Text:  condition.within(bindsOr) + " ? " + then.within(bindsOr) + " : " + otherwise.Text,
		binds: bindsChoice, choice: []Expression{condition, then, otherwise},
	}
}

// Test asks something of a text. Of one that is known the answer is, too; of a choice
// each side is asked.
func Test(e Expression, known func(string) bool, ask func(Expression) Expression) Expression {
	if text, ok := e.Constant(); ok {
		if known(text) {
			return Always()
		}
		return Never()
	}
	if e.choice == nil {
		return ask(e)
	}
	then, otherwise := Test(e.choice[1], known, ask), Test(e.choice[2], known, ask)
	return Or(And(e.choice[0], then), And(Not(e.choice[0]), otherwise))
}

// Join is one text after the other.
func Join(list ...Expression) Expression {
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
		texts[i] = e.within(bindsSum)
	}
	return Expression{Text: strings.Join(texts, " + "), binds: bindsSum, parts: parts}
}

// Template is an expression as it stands in texts: ${…}, and constants as they are.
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

// Texts are the constants that an expression may be; what else it may be is not among
// them.
func (e Expression) Texts() []string {
	if text, ok := e.Constant(); ok {
		return []string{text}
	}
	if e.choice == nil {
		return nil
	}
	return append(e.choice[1].Texts(), e.choice[2].Texts()...)
}

// Replace has another constant in the place of one that an expression may be.
func (e Expression) Replace(old, by string) Expression {
	if text, ok := e.Constant(); ok && text == old {
		return Text(by)
	}
	if e.choice == nil {
		return e
	}
	return Choice(e.choice[0], e.choice[1].Replace(old, by), e.choice[2].Replace(old, by))
}

// Is holds where an expression is the text, in whatever case.
func Is(e Expression, text string) Expression {
	return Test(e, func(is string) bool { return strings.EqualFold(is, text) }, func(e Expression) Expression {
		return Relation(e.Call("upperAscii"), "==", Text(strings.ToUpper(text)))
	})
}
