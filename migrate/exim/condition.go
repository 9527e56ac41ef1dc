package exim

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/migrate"
)

// falseValues lists the strings that Exim treats as false.
var falseValues = []string{"", "0", "no", "false"}

// isTrue reports whether Exim treats text as true.
func isTrue(text string) bool {
	for _, f := range falseValues {
		if strings.EqualFold(strings.TrimSpace(text), f) {
			return false
		}
	}
	return true
}

// compileBool converts an expansion to a condition, as Exim's "condition" option interprets it.
func (s scope) compileBool(t expansionText) (migrate.Expression, error) {
	if text, ok := constantText(t); ok {
		if isTrue(text) {
			return migrate.Always(), nil
		}
		return migrate.Never(), nil
	}
	if len(t) == 1 && t[0].Kind == nodeIf {
		n := t[0]
		c, groups, err := s.compileCondition(n.Condition)
		if err != nil {
			return c, err
		}
		yes, no := s.branchScopes(n.Condition, groups)
		then := migrate.Always()
		otherwise := migrate.Never()
		if len(n.Arguments) > 0 {
			then, err = yes.compileBool(n.Arguments[0])
			if err != nil {
				return c, err
			}
		}
		if len(n.Arguments) > 1 {
			otherwise, err = no.compileBool(n.Arguments[1])
			if err != nil {
				return c, err
			}
		}
		return migrate.Or(migrate.And(c, then), migrate.And(migrate.Not(c), otherwise)), nil
	}
	e, err := s.compile(t)
	if err != nil {
		return e, err
	}
	return migrate.TestString(e, isTrue, func(e migrate.Expression) migrate.Expression {
		list := make([]migrate.Expression, len(falseValues))
		for i, f := range falseValues {
			list[i] = migrate.Text(f)
		}
		return migrate.Not(migrate.Relation(e, "in", migrate.List(list...)))
	}), nil
}

// compileCondition converts the condition of ${if …}. For a match condition, groups returns the expressions
// for $1, $2 and so on.
func (s scope) compileCondition(c *ifCondition) (e migrate.Expression, groups func(int) migrate.Expression, err error) {
	if len(c.Operands) > 0 {
		e = migrate.Always()
		if c.Name == "or" {
			e = migrate.Never()
		}
		for _, inner := range c.Operands {
			operand, captures, err := s.compileCondition(inner)
			if err != nil {
				return e, nil, err
			}
			// The captures of a match are visible to the later operands of "and".
			if captures != nil && c.Name == "and" && !inner.Negated {
				groups = captures
				s.groups = captures
			}
			if c.Name == "or" {
				e = migrate.Or(e, operand)
			} else {
				e = migrate.And(e, operand)
			}
		}
	} else if c.Name == "match" {
		e, groups, err = s.compileMatch(c)
	} else {
		e, err = s.compileSimpleCondition(c)
	}
	if err == nil && c.Negated {
		e = migrate.Not(e)
	}
	return e, groups, err
}

// compileMatch converts a match{subject}{pattern} condition. groups returns the expressions for its captures.
func (s scope) compileMatch(c *ifCondition) (e migrate.Expression, groups func(int) migrate.Expression, err error) {
	if result, rest, ok := s.recognizeFileMatch(c.Arguments[0], c.Arguments[1]); ok {
		if rest != "" {
			return result.Call("matches", migrate.Text("^"+rest)), nil, nil
		}
		return migrate.Relation(result, "!=", migrate.Text("")), func(int) migrate.Expression { return result }, nil
	}
	subject, err := s.compile(c.Arguments[0])
	if err != nil {
		return subject, nil, err
	}
	subject = lowerLocalPart(subject)
	pattern, ok := constantText(c.Arguments[1])
	if !ok {
		return subject, nil, fmt.Errorf("the match condition cannot be converted because its pattern is not constant")
	}
	pattern, err = goPattern(pattern)
	if err != nil {
		return subject, nil, err
	}
	test := pattern
	if strings.Contains(subject.Text, "client.helo") && !strings.HasPrefix(pattern, "(?i)") {
		test = "(?-i)" + pattern // unlike in Exim, a test of the HELO name ignores case by default
	}
	return subject.Call("matches", migrate.Text(test)), func(n int) migrate.Expression {
		return subject.Call("replaceMatches", migrate.Text("(?s)^.*?(?:"+pattern+").*$"), migrate.Text(fmt.Sprintf("$%d", n)))
	}, nil
}

// lowerLocalPart returns e in lowercase if it is the recipient's local part, as Exim's $local_part is.
func lowerLocalPart(e migrate.Expression) migrate.Expression {
	if e.Text == "rcpt.local" {
		return lowercaseExpr(e)
	}
	return e
}

// compileSimpleCondition converts any condition other than and, or and match.
func (s scope) compileSimpleCondition(c *ifCondition) (migrate.Expression, error) {
	if len(c.Arguments) == 0 {
		return migrate.Expression{}, fmt.Errorf("the condition %s cannot be converted", c.Name)
	}
	if c.Name == "eq" && len(c.Arguments[1]) == 0 {
		if acceptsMail, ok := s.recognizeMXCheck(c.Arguments[0]); ok {
			return migrate.Not(acceptsMail), nil
		}
	}
	if c.Name == "exists" {
		return s.compileExists(c.Arguments[0])
	}
	if bound, isConstant := constantText(c.Arguments[len(c.Arguments)-1]); isConstant &&
		c.Name == "<" && bound == "0" && isVariable(c.Arguments[0], "local_user_uid") {
		return migrate.Never(), nil // user IDs are never negative
	}
	if c.Name == "bool" || c.Name == "bool_lax" {
		return s.compileBool(c.Arguments[0])
	}
	if strings.HasPrefix(c.Name, "match_") || c.Name == "inlist" || c.Name == "inlisti" {
		return s.compileMembership(c)
	}
	a, err := s.compile(c.Arguments[0])
	if err != nil {
		return a, err
	}
	if c.Name == "def" {
		if strings.HasPrefix(a.Text, "client.tls ?") {
			return migrate.Member("client.tls"), nil
		}
		return migrate.Relation(a, "!=", migrate.Text("")), nil
	}
	if c.Name == "isip" {
		return migrate.Function("isIP", a), nil
	}
	if len(c.Arguments) < 2 {
		return a, fmt.Errorf("the condition %s cannot be converted", c.Name)
	}
	b, err := s.compile(c.Arguments[1])
	if err != nil {
		return b, err
	}
	switch c.Name {
	case "eq":
		return equalCondition(a, b), nil
	case "eqi":
		return equalCondition(lowercaseExpr(a), lowercaseExpr(b)), nil
	case "=", "==":
		return migrate.Relation(toNumber(a), "==", toNumber(b)), nil
	case "<", ">", "<=", ">=":
		return migrate.Relation(toNumber(a), c.Name, toNumber(b)), nil
	}
	return a, fmt.Errorf("the condition %s cannot be converted", c.Name)
}

// isVariable reports whether t consists only of the named variable.
func isVariable(t expansionText, name string) bool {
	return len(t) == 1 && t[0].Kind == nodeVariable && t[0].Name == name
}

// compileExists returns a condition that the file at path exists. A name that depends on the message is looked up
// in the directory that precedes its first variable.
func (s scope) compileExists(path expansionText) (migrate.Expression, error) {
	if text, isConstant := constantText(path); isConstant {
		return s.fileExists(strings.TrimSpace(text)), nil
	}
	start := strings.TrimSpace(path[0].Text)
	slash := strings.LastIndexByte(start, '/')
	rest, err := s.compile(path[1:])
	if err != nil {
		return rest, err
	}
	name := migrate.Concat(migrate.Text(start[slash+1:]), rest)
	if slash < 1 || start[0] != '/' || strings.Contains("/"+name.Template(), "/.") || strings.HasSuffix(name.Template(), "/") {
		return name, errors.New("the file name cannot be converted: it depends on the message, so it must start with a fixed absolute directory and must not name a hidden file")
	}
	return s.inDirectory(start[:slash], name), nil
}

// fileExists returns a constant condition for whether path exists at import time, and records that assumption
// for the report.
func (s scope) fileExists(path string) migrate.Expression {
	_, err := os.Stat(path)
	if s.fileChecks == nil {
		s.fileChecks = map[string]bool{}
	}
	s.fileChecks[path] = err == nil
	if err == nil {
		return migrate.Always()
	}
	return migrate.Never()
}

// equalCondition returns the condition a == b, decided immediately where both sides are literals.
func equalCondition(a, b migrate.Expression) migrate.Expression {
	if _, isConstant := b.Constant(); !isConstant {
		a, b = b, a
	}
	text, isConstant := b.Constant()
	if !isConstant {
		return migrate.Relation(a, "==", b)
	}
	return migrate.TestString(a, func(condition string) bool { return condition == text }, func(a migrate.Expression) migrate.Expression {
		return migrate.Relation(a, "==", b)
	})
}

// lowercaseExpr returns the string expression e in lowercase.
func lowercaseExpr(e migrate.Expression) migrate.Expression {
	if text, ok := e.Constant(); ok {
		return migrate.Text(strings.ToLower(text))
	}
	return e.Call("lowerAscii")
}

// toNumber converts a string expression to a numeric one. A literal may have the suffix K, M or G.
func toNumber(e migrate.Expression) migrate.Expression {
	if text, ok := e.Constant(); ok {
		text = strings.TrimSpace(text)
		for suffix, multiplier := range map[string]int{"K": 1 << 10, "M": 1 << 20, "G": 1 << 30} {
			if digits, found := strings.CutSuffix(strings.ToUpper(text), suffix); found {
				return migrate.Member(fmt.Sprintf("%s * %d", digits, multiplier))
			}
		}
		return migrate.Member(text)
	}
	// string(x) of a number is simply x.
	if inner, ok := strings.CutPrefix(e.Text, "string("); ok && strings.Count(inner, ")") == 1 {
		return migrate.Member(strings.TrimSuffix(inner, ")"))
	}
	return migrate.Function("int", e)
}

// arithmeticPattern matches the operators and decimal numbers that ${eval:…} and expressions have in common.
var arithmeticPattern = lazyregexp.New(`^([\s+*/%()-]|\b(0|[1-9]\d*)\b)*$`)

// compileArithmetic converts the argument of ${eval:…}.
func (s scope) compileArithmetic(t expansionText) (migrate.Expression, error) {
	var text strings.Builder
	for _, n := range t {
		e, err := s.compileNode(n)
		if err != nil {
			return e, err
		}
		if literal, isConstant := e.Constant(); !isConstant {
			text.WriteString(toNumber(e).Text)
		} else if !arithmeticPattern.MatchString(literal) {
			return e, errors.New("${eval:…} can be converted only if it has decimal numbers and the operators + - * / %")
		} else {
			text.WriteString(literal)
		}
	}
	return migrate.Function("string", migrate.Member(text.String())), nil
}

// compileMembership converts the match_* and inlist conditions, which search a list.
func (s scope) compileMembership(c *ifCondition) (migrate.Expression, error) {
	a, err := s.compile(c.Arguments[0])
	if err != nil {
		return a, err
	}
	switch c.Name {
	case "match_domain":
		return s.matchList(domainList, a, c.Arguments[1])
	case "match_local_part":
		return s.matchList(localPartListType, a, c.Arguments[1])
	case "match_address":
		return s.matchList(addressList, a, c.Arguments[1])
	case "match_ip":
		if a.Text == globalVariables["sender_host_address"] { // a DSN has no client, and "" is not a valid IP address
			return s.matchList(hostList, typedValue(a), c.Arguments[1])
		}
		return s.matchList(hostList, migrate.Function("ip", a), c.Arguments[1])
	}
	separator, rest := cutSeparator(c.Arguments[1])
	list, err := s.compile(rest)
	if err != nil {
		return list, err
	}
	if text, ok := list.Constant(); ok {
		var members []migrate.Expression
		for _, member := range splitList(text, separator) {
			members = append(members, migrate.Text(member))
		}
		return migrate.Relation(a, "in", migrate.List(members...)), nil
	}
	members, separator := unwrapSpaceSeparated(list, separator)
	one := migrate.Member("x").Call("trim")
	if c.Name == "inlisti" {
		one = lowercaseExpr(one)
		a = lowercaseExpr(a)
	}
	return members.Call("split", migrate.Text(string(separator))).Call("exists", migrate.Member("x"), migrate.Relation(one, "==", a)), nil
}

// unwrapSpaceSeparated recognizes an expression that turns a space-separated string into an Exim list, and
// returns that string and a space. Otherwise it returns its arguments unchanged.
func unwrapSpaceSeparated(e migrate.Expression, separator byte) (migrate.Expression, byte) {
	for _, spaces := range []string{`" +"`, `" "`, `r"\s+"`, `"[ ]+"`} {
		for _, method := range []string{"replaceMatches", "replace"} {
			if inner, ok := strings.CutSuffix(e.Text, "."+method+"("+spaces+`, "`+string(separator)+`")`); ok {
				return migrate.Member(inner), ' '
			}
		}
	}
	return e, separator
}
