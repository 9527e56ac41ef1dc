package exim

import (
	"fmt"
	"os"
	"strings"

	"quorumta/internal/config/migrate"
	"quorumta/internal/config/migrate/exim/expansion"
)

// falseValues lists the strings that Exim treats as false.
var falsehoods = []string{"", "0", "no", "false"}

// isTrue reports whether Exim treats text as true.
func isTrue(text string) bool {
	for _, f := range falsehoods {
		if strings.EqualFold(strings.TrimSpace(text), f) {
			return false
		}
	}
	return true
}

// compileBool converts an expansion to a condition, as Exim's "condition" option interprets it.
func (s scope) truth(t expansion.Text) (migrate.Expression, error) {
	if text, ok := constant(t); ok {
		if isTrue(text) {
			return migrate.Always(), nil
		}
		return migrate.Never(), nil
	}
	if len(t) == 1 && t[0].Kind == expansion.Choice {
		n := t[0]
		c, groups, err := s.condition(n.Condition)
		if err != nil {
			return c, err
		}
		yes := s
		if groups != nil {
			yes.groups = groups
		}
		then, otherwise := migrate.Always(), migrate.Never()
		if len(n.Arguments) > 0 {
			if then, err = yes.truth(n.Arguments[0]); err != nil {
				return c, err
			}
		}
		if len(n.Arguments) > 1 {
			if otherwise, err = s.truth(n.Arguments[1]); err != nil {
				return c, err
			}
		}
		return migrate.Or(migrate.And(c, then), migrate.And(migrate.Not(c), otherwise)), nil
	}
	e, err := s.text(t)
	if err != nil {
		return e, err
	}
	return migrate.Test(e, isTrue, func(e migrate.Expression) migrate.Expression {
		list := make([]migrate.Expression, len(falsehoods))
		for i, f := range falsehoods {
			list[i] = migrate.Text(f)
		}
		return migrate.Not(migrate.Relation(e, "in", migrate.List(list...)))
	}), nil
}

// compileCondition converts the condition of ${if …}. For a match condition, groups returns the expressions
// for $1, $2 and so on.
func (s scope) condition(c *expansion.Condition) (e migrate.Expression, groups func(int) migrate.Expression, err error) {
	if len(c.Inner) > 0 {
		e = migrate.Always()
		if c.Name == "or" {
			e = migrate.Never()
		}
		for _, inner := range c.Inner {
			one, _, err := s.condition(inner)
			if err != nil {
				return e, nil, err
			}
			if c.Name == "or" {
				e = migrate.Or(e, one)
			} else {
				e = migrate.And(e, one)
			}
		}
	} else if c.Name == "match" {
		e, groups, err = s.match(c)
	} else {
		e, err = s.simple(c)
	}
	if err == nil && c.Not {
		e = migrate.Not(e)
	}
	return e, groups, err
}

// compileMatch converts a match{subject}{pattern} condition. groups returns the expressions for its captures.
func (s scope) match(c *expansion.Condition) (e migrate.Expression, groups func(int) migrate.Expression, err error) {
	if answer, rest, ok := s.inFile(c.Arguments[0], c.Arguments[1]); ok {
		if rest != "" {
			return answer.Call("matches", migrate.Text("^"+rest)), nil, nil
		}
		return migrate.Relation(answer, "!=", migrate.Text("")), func(int) migrate.Expression { return answer }, nil
	}
	subject, err := s.text(c.Arguments[0])
	if err != nil {
		return subject, nil, err
	}
	pattern, ok := constant(c.Arguments[1])
	if !ok {
		return subject, nil, fmt.Errorf("the match condition cannot be converted because its pattern is not constant")
	}
	if pattern, err = goPattern(pattern); err != nil {
		return subject, nil, err
	}
	return subject.Call("matches", migrate.Text(pattern)), func(n int) migrate.Expression {
		return subject.Call("replaceMatches", migrate.Text("(?s)^.*?(?:"+pattern+").*$"), migrate.Text(fmt.Sprintf("$%d", n)))
	}, nil
}

// compileSimpleCondition converts any condition other than and, or and match.
func (s scope) simple(c *expansion.Condition) (migrate.Expression, error) {
	if len(c.Arguments) == 0 {
		return migrate.Expression{}, fmt.Errorf("the condition %s cannot be converted", c.Name)
	}
	if c.Name == "eq" && len(c.Arguments[1]) == 0 {
		if takes, ok := s.takesMail(c.Arguments[0]); ok {
			return migrate.Not(takes), nil
		}
	}
	if path, known := constant(c.Arguments[0]); c.Name == "exists" && known {
		return s.exists(strings.TrimSpace(path)), nil
	}
	if bound, known := constant(c.Arguments[len(c.Arguments)-1]); known && c.Name == "<" && bound == "0" && isVariable(c.Arguments[0], "local_user_uid") {
		return migrate.Never(), nil // user IDs are never negative
	}
	if c.Name == "bool" || c.Name == "bool_lax" {
		return s.truth(c.Arguments[0])
	}
	if strings.HasPrefix(c.Name, "match_") || c.Name == "inlist" || c.Name == "inlisti" {
		return s.member(c)
	}
	a, err := s.text(c.Arguments[0])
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
	b, err := s.text(c.Arguments[1])
	if err != nil {
		return b, err
	}
	switch c.Name {
	case "eq":
		return equal(a, b), nil
	case "eqi":
		return equal(lower(a), lower(b)), nil
	case "=", "==":
		return migrate.Relation(number(a), "==", number(b)), nil
	case "<", ">", "<=", ">=":
		return migrate.Relation(number(a), c.Name, number(b)), nil
	}
	return a, fmt.Errorf("the condition %s cannot be converted", c.Name)
}

// isVariable reports whether t consists only of the named variable.
func isVariable(t expansion.Text, name string) bool {
	return len(t) == 1 && t[0].Kind == expansion.Variable && t[0].Name == name
}

// fileExists returns a constant condition for whether path exists at import time, and records that assumption
// for the report.
func (s scope) exists(path string) migrate.Expression {
	_, err := os.Stat(path)
	if s.there == nil {
		s.there = map[string]bool{}
	}
	s.there[path] = err == nil
	if err == nil {
		return migrate.Always()
	}
	return migrate.Never()
}

// equal returns the condition a == b, decided immediately where both sides are literals.
func equal(a, b migrate.Expression) migrate.Expression {
	if _, known := b.Constant(); !known {
		a, b = b, a
	}
	text, known := b.Constant()
	if !known {
		return migrate.Relation(a, "==", b)
	}
	return migrate.Test(a, func(is string) bool { return is == text }, func(a migrate.Expression) migrate.Expression {
		return migrate.Relation(a, "==", b)
	})
}

// lower returns the string expression e in lowercase.
func lower(e migrate.Expression) migrate.Expression {
	if text, ok := e.Constant(); ok {
		return migrate.Text(strings.ToLower(text))
	}
	return e.Call("lowerAscii")
}

// toNumber converts a string expression to a numeric one. A literal may have the suffix K, M or G.
func number(e migrate.Expression) migrate.Expression {
	if text, ok := e.Constant(); ok {
		text = strings.TrimSpace(text)
		for suffix, zeros := range map[string]int{"K": 1 << 10, "M": 1 << 20, "G": 1 << 30} {
			if digits, found := strings.CutSuffix(strings.ToUpper(text), suffix); found {
				return migrate.Member(fmt.Sprintf("%s * %d", digits, zeros))
			}
		}
		return migrate.Member(text)
	}
	if inner, ok := strings.CutPrefix(e.Text, "string("); ok && strings.Count(inner, ")") == 1 {
		return migrate.Member(strings.TrimSuffix(inner, ")"))
	}
	return migrate.Function("int", e)
}

// compileMembership converts the match_* and inlist conditions, which search a list.
func (s scope) member(c *expansion.Condition) (migrate.Expression, error) {
	a, err := s.text(c.Arguments[0])
	if err != nil {
		return a, err
	}
	switch c.Name {
	case "match_domain":
		return s.list(domains, a, c.Arguments[1])
	case "match_local_part":
		return s.list(localParts, a, c.Arguments[1])
	case "match_address":
		return s.list(addresses, a, c.Arguments[1])
	case "match_ip":
		if a.Text == everywhere["sender_host_address"] { // a DSN has no client, and "" is not a valid IP address
			return s.list(hosts, valueOf(a), c.Arguments[1])
		}
		return s.list(hosts, migrate.Function("ip", a), c.Arguments[1])
	}
	separator, rest := separated(c.Arguments[1])
	list, err := s.text(rest)
	if err != nil {
		return list, err
	}
	if text, ok := list.Constant(); ok {
		var members []migrate.Expression
		for _, member := range split(text, separator) {
			members = append(members, migrate.Text(member))
		}
		return migrate.Relation(a, "in", migrate.List(members...)), nil
	}
	members, separator := blankSeparated(list, separator)
	one := migrate.Member("x").Call("trim")
	if c.Name == "inlisti" {
		one, a = lower(one), lower(a)
	}
	return members.Call("split", migrate.Text(string(separator))).Call("exists", migrate.Member("x"), migrate.Relation(one, "==", a)), nil
}

// unwrapSpaceSeparated recognizes an expression that turns a space-separated string into an Exim list, and
// returns that string and a space. Otherwise it returns its arguments unchanged.
func blankSeparated(e migrate.Expression, separator byte) (migrate.Expression, byte) {
	for _, blanks := range []string{`" +"`, `" "`, `r"\s+"`, `"[ ]+"`} {
		for _, method := range []string{"replaceMatches", "replace"} {
			if inner, ok := strings.CutSuffix(e.Text, "."+method+"("+blanks+`, "`+string(separator)+`")`); ok {
				return migrate.Member(inner), ' '
			}
		}
	}
	return e, separator
}
