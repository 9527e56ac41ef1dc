package policy

import (
	"cmp"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
)

// Most policy conditions compare a variable with a string or a number, or look it up in a network, list or
// table. This fast path evaluates them in a tenth of the interpreter's time. Anything that it does not
// support, or that fails, falls back to the interpreter. Both give the same result.

// fastBool evaluates a condition on the fast path. ok is false if the interpreter must decide.
type fastBool func(*Input) (matched, ok bool)

// compileFastCondition compiles x for the fast path. It returns nil if x is not supported.
func (e *Env) compileFastCondition(x ast.Expr) fastBool {
	if x.Kind() != ast.CallKind {
		return compileFastBoolVariable(x)
	}
	call := x.AsCall()
	args := call.Args()
	switch name := call.FunctionName(); name {
	case operators.LogicalAnd, operators.LogicalOr:
		return e.compileFastJunction(args, name == operators.LogicalOr)
	case operators.LogicalNot:
		if inner := e.compileFastCondition(args[0]); inner != nil {
			return func(f *Input) (bool, bool) {
				matched, ok := inner(f)
				return !matched, ok
			}
		}
	case operators.Equals, operators.NotEquals:
		left := e.compileFastText(args[0])
		right := e.compileFastText(args[1])
		if left != nil && right != nil {
			return func(f *Input) (bool, bool) {
				a, ok1 := left(f)
				b, ok2 := right(f)
				return (a == b) == (name == operators.Equals), ok1 && ok2
			}
		}
		return e.compileFastCompare(name, args)
	case operators.Less, operators.LessEquals, operators.Greater, operators.GreaterEquals:
		return e.compileFastCompare(name, args)
	case "matches":
		return e.compileFastMatch(call)
	case operators.In:
		return e.compileFastIn(args[0], args[1])
	case "startsWith":
		return e.compileFastSearch(call, strings.HasPrefix)
	case "endsWith":
		return e.compileFastSearch(call, strings.HasSuffix)
	case "contains":
		return e.compileFastSearch(call, strings.Contains)
	case "containsIP":
		return compileFastContainsIP(call)
	}
	return nil
}

// compileFastContainsIP compiles cidr("…").containsIP(client.ip), or returns nil for any other form.
func compileFastContainsIP(call ast.CallExpr) fastBool {
	net := call.Target().AsCall()
	if net.FunctionName() != "cidr" || call.Args()[0].AsIdent() != "client.ip" {
		return nil
	}
	cidrText, _ := net.Args()[0].AsLiteral().(types.String)
	prefix, err := netip.ParsePrefix(string(cidrText))
	if err != nil || prefix.Addr().Is4In6() {
		return nil
	}
	return func(f *Input) (bool, bool) { return prefix.Contains(f.ClientIP.Unmap()), true }
}

// compileFastBoolVariable compiles a boolean variable, or returns nil if it is not supported.
func compileFastBoolVariable(x ast.Expr) fastBool {
	if x.Kind() != ast.IdentKind {
		return nil
	}
	switch x.AsIdent() {
	case "client.tls":
		return func(f *Input) (bool, bool) { return f.TLS, true }
	case "message.report":
		return func(f *Input) (bool, bool) { return f.IsDSN, true }
	}
	return nil
}

// compileFastJunction compiles && or ||. Any operand with the value decisive (true for ||) determines the result,
// whatever the others are.
func (e *Env) compileFastJunction(args []ast.Expr, shortCircuit bool) fastBool {
	var parts []fastBool
	all := true
	for _, arg := range args {
		part := e.compileFastCondition(arg)
		if part == nil || (!all && readsHeader(arg)) { // an earlier operand may make reading it unnecessary
			all = false
			continue
		}
		parts = append(parts, part)
	}
	if len(parts) == 0 {
		return nil
	}
	return func(f *Input) (bool, bool) {
		known := all
		for _, part := range parts {
			matched, ok := part(f)
			if ok && matched == shortCircuit {
				return shortCircuit, true
			}
			known = known && ok
		}
		return !shortCircuit, known
	}
}

// readsHeader reports whether x uses the message header, which may have to be fetched.
func readsHeader(x ast.Expr) (reads bool) {
	ast.PreOrderVisit(x, ast.NewExprVisitor(func(x ast.Expr) {
		if x.Kind() == ast.IdentKind {
			group, _, _ := strings.Cut(x.AsIdent(), ".")
			reads = reads || group == "header" || group == "from"
		}
	}))
	return reads
}

// compileFastCompare compiles a comparison of two integers.
func (e *Env) compileFastCompare(operator string, args []ast.Expr) fastBool {
	left := e.compileFastNumber(args[0])
	right := e.compileFastNumber(args[1])
	if left == nil || right == nil {
		return nil
	}
	resultByOrder := map[string][3]bool{ // the result if the first is less, equal, greater
		operators.Less: {true, false, false}, operators.LessEquals: {true, true, false}, operators.Equals: {false, true, false},
		operators.NotEquals: {true, false, true}, operators.GreaterEquals: {false, true, true}, operators.Greater: {false, false, true},
	}[operator]
	return func(f *Input) (bool, bool) {
		a, ok1 := left(f)
		b, ok2 := right(f)
		return resultByOrder[1+cmp.Compare(a, b)], ok1 && ok2
	}
}

// compileFastMatch compiles text.matches(pattern) for a literal pattern.
func (e *Env) compileFastMatch(call ast.CallExpr) fastBool {
	if !call.IsMemberFunction() || len(call.Args()) != 1 {
		return nil
	}
	text := e.compileFastText(call.Target())
	patternText, ok := call.Args()[0].AsLiteral().(types.String)
	if text == nil || !ok || len(patternText) > maxFastPathBytes {
		return nil
	}
	pattern, err := regexp.Compile(string(patternText))
	if err != nil {
		return nil
	}
	return func(f *Input) (bool, bool) {
		s, ok := text(f)
		ok = ok && len(s) <= maxFastPathBytes
		return ok && pattern.MatchString(s), ok
	}
}

// compileFastSearch compiles startsWith, endsWith or contains, using search as the implementation.
func (e *Env) compileFastSearch(call ast.CallExpr, search func(text, substr string) bool) fastBool {
	if !call.IsMemberFunction() || len(call.Args()) != 1 {
		return nil
	}
	text := e.compileFastText(call.Target())
	substr := e.compileFastText(call.Args()[0])
	if text == nil || substr == nil {
		return nil
	}
	return func(f *Input) (bool, bool) {
		a, ok1 := text(f)
		b, ok2 := substr(f)
		return search(a, b), ok1 && ok2
	}
}

// compileFastIn compiles the operator in for a network, a list or a table. It returns nil if the operands are not
// supported.
func (e *Env) compileFastIn(member, container ast.Expr) fastBool {
	if container.Kind() == ast.ListKind {
		return e.compileFastInList(member, container.AsList().Elements())
	}
	if container.Kind() != ast.IdentKind {
		return nil
	}
	group, name, _ := strings.Cut(container.AsIdent(), ".")
	if net := e.nets[name]; group == "nets" && net != nil && member.Kind() == ast.IdentKind && member.AsIdent() == "client.ip" {
		return func(f *Input) (bool, bool) {
			set := net.value.Load()
			return set != nil && (*set).Contains(f.ClientIP.Unmap()), set != nil
		}
	}
	text := e.compileFastText(member)
	if text == nil {
		return nil
	}
	var list *binding[NameSet]
	switch group {
	case "lists":
		list = e.lists[name]
	case "hostnames":
		list = &e.hostnames
	case "applications":
		list = &e.applications
	}
	if list != nil {
		return func(f *Input) (bool, bool) {
			set := list.value.Load()
			key, ok := text(f)
			return ok && set != nil && (*set).Contains(key), ok && set != nil
		}
	}
	if table := e.lookups[name]; group == "lookups" && table != nil {
		return func(f *Input) (bool, bool) {
			x, ok := fastLookup(f, table, query{kind: queryFind, source: name}, text)
			return x.matched, ok
		}
	}
	return nil
}

// compileFastInList compiles the operator in for a literal list of strings.
func (e *Env) compileFastInList(member ast.Expr, elements []ast.Expr) fastBool {
	text := e.compileFastText(member)
	var texts []string
	for _, element := range elements {
		if element.Kind() != ast.LiteralKind || element.AsLiteral().Type() != types.StringType {
			return nil
		}
		texts = append(texts, string(element.AsLiteral().(types.String)))
	}
	if text == nil {
		return nil
	}
	return func(f *Input) (bool, bool) {
		key, ok := text(f)
		return slices.Contains(texts, key), ok
	}
}
