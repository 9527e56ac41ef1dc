package conditioncheck

import (
	"net/netip"
	"slices"
	"strings"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/parser"

	"quorumta/internal/config"
	"quorumta/mail"
)

// formula is a condition as a tree of &&, || and !. Its leaves say which values a variable has, if that is known.
type formula struct {
	// operator joins the terms. It is "" for a leaf.
	operator string
	terms    []*formula
	// text is the source of a leaf in a canonical form, or "" if rules can change its result.
	text string
	// The leaf is true if the variable has one of the values, is in one of the prefixes, or is in the named set,
	// which is a list or a network.
	variable string
	values   []string
	prefixes []netip.Prefix
	set      string
}

// always is the text of the formula that matches all mail.
const always = "true"

// newFormula parses a condition of f.
func newFormula(f *config.File, source string) *formula {
	if strings.TrimSpace(source) == "" {
		return &formula{text: always}
	}
	tree, ok := parse(source)
	if !ok {
		return &formula{}
	}
	return buildFormula(f, tree.Expr(), tree.SourceInfo())
}

// buildFormula implements newFormula for a subtree.
func buildFormula(f *config.File, e ast.Expr, info *ast.SourceInfo) *formula {
	function := e.AsCall().FunctionName()
	args := operandsOf(e.AsCall())
	if function == operators.LogicalAnd || function == operators.LogicalOr || function == operators.LogicalNot {
		x := &formula{operator: function}
		for _, arg := range args {
			x.terms = append(x.terms, buildFormula(f, arg, info))
		}
		return x
	}
	text, err := parser.Unparse(e, info, parser.EscapeIdentifiers(true))
	if err != nil || strings.Contains(text, "vars") || strings.Contains(text, "message.application") {
		return &formula{}
	}
	x := &formula{text: text}
	switch {
	case len(args) != 2:
	case function == operators.Equals:
		x.readValues(args[0], args[1:])
	case function == operators.NotEquals:
		x.readValues(args[0], args[1:])
		x.text = "!(" + text + ")"
		return &formula{operator: operators.LogicalNot, terms: []*formula{x}}
	case function == operators.In && args[1].Kind() == ast.ListKind:
		x.readValues(args[0], args[1].AsList().Elements())
	case function == operators.In:
		x.readSet(f, args[0], loops(nil).operand(args[1]).name)
	case function == "containsIP" && loops(nil).operand(args[1]).name == "client.ip":
		if prefix, err := netip.ParsePrefix(argumentOf(args[0], "cidr")); err == nil {
			x.variable, x.prefixes = "client.ip", []netip.Prefix{prefix.Masked()}
		}
	}
	return x
}

// argumentOf returns the literal argument of e if it calls function, and otherwise "".
func argumentOf(e ast.Expr, function string) string {
	if call := e.AsCall(); call.FunctionName() == function && len(call.Args()) == 1 {
		text, _ := stringLiteral(call.Args()[0])
		return text
	}
	return ""
}

// readValues describes a leaf that compares a variable with literals.
func (x *formula) readValues(tested ast.Expr, literals []ast.Expr) {
	o := loops(nil).operand(tested)
	read := formula{text: x.text, variable: strings.TrimSuffix(o.name, ".address")}
	for _, e := range literals {
		value, isString := stringLiteral(e)
		if o.name == "client.ip" {
			value = argumentOf(e, "ip")
		}
		switch addr, err := netip.ParseAddr(value); {
		case err == nil && (o.name == "client.ip" || o.kind() == kindIP):
			read.variable = "client.ip"
			read.prefixes = append(read.prefixes, netip.PrefixFrom(addr, addr.BitLen()))
		case !isString || o.conversion != "":
			return
		case o.isFolded():
			read.values = append(read.values, mail.Fold(value))
		default:
			read.values = append(read.values, value)
		}
	}
	*x = read
}

// readSet describes a leaf that tests a variable against a named list or network. It adds the set's content only
// if that is complete.
func (x *formula) readSet(f *config.File, tested ast.Expr, set string) {
	o := loops(nil).operand(tested)
	group, name, _ := strings.Cut(set, ".")
	switch {
	case group == "nets" && o.name == "client.ip" && f.Nets[name] != nil:
		for _, prefix := range f.Nets[name].List {
			x.prefixes = append(x.prefixes, netip.Prefix(prefix).Masked())
		}
	case group == "lists" && o.isFolded() && f.Lists[name] != nil:
		entries := f.Lists[name].List
		if !slices.ContainsFunc(entries, func(entry string) bool { return strings.IndexAny(entry, "*.") == 0 }) {
			for _, entry := range entries {
				x.values = append(x.values, mail.Fold(entry))
			}
		}
	default:
		return
	}
	x.variable, x.set = strings.TrimSuffix(o.name, ".address"), name
}

// implies reports whether all mail that x matches is certain to match y.
func (x *formula) implies(f *config.File, y *formula) bool {
	fromX := func(term *formula) bool { return x.implies(f, term) }
	toY := func(term *formula) bool { return term.implies(f, y) }
	switch {
	case y.text == always:
		return true
	case x.operator == operators.LogicalOr:
		return every(x.terms, toY)
	case y.operator == operators.LogicalAnd:
		return every(y.terms, fromX)
	case x.operator == operators.LogicalAnd:
		return slices.ContainsFunc(x.terms, toY) || (y.operator == operators.LogicalOr && slices.ContainsFunc(y.terms, fromX))
	case y.operator == operators.LogicalOr:
		return slices.ContainsFunc(y.terms, fromX)
	case y.operator == operators.LogicalNot && x.operator == operators.LogicalNot:
		return y.terms[0].implies(f, x.terms[0])
	case y.operator == operators.LogicalNot:
		return x.hasLogin() && y.terms[0].variable == "client.login" && slices.Equal(y.terms[0].values, []string{""})
	}
	return x.operator == "" && ((x.text != "" && x.text == y.text) || x.isSubsetOf(f, y))
}

// hasLogin reports whether a leaf matches only authenticated clients.
func (x *formula) hasLogin() bool {
	return x.variable == "client.login" && (x.set != "" || len(x.values) > 0) && !slices.Contains(x.values, "")
}

// isSubsetOf reports whether the leaf y allows all values that the leaf x allows.
func (x *formula) isSubsetOf(f *config.File, y *formula) bool {
	if x.variable == "" || len(x.values)+len(x.prefixes) == 0 {
		return false
	}
	if x.variable == "client.ip" {
		return y.variable == x.variable && every(x.prefixes, func(p netip.Prefix) bool {
			covers := func(outer netip.Prefix) bool { return outer.Bits() <= p.Bits() && outer.Contains(p.Addr()) }
			return slices.ContainsFunc(y.prefixes, covers) || (p.IsSingleIP() && f.Env().In(p.Addr(), y.set))
		})
	}
	toDomain := y.variable == x.variable+".domain"
	return (y.variable == x.variable || toDomain) && every(x.values, func(value string) bool {
		if toDomain {
			value = value[strings.LastIndexByte(value, '@')+1:]
		}
		if y.set != "" {
			return f.Env().Lists(value, y.set)
		}
		return slices.Contains(y.values, value)
	})
}

// every reports whether all elements of a list satisfy f.
func every[T any](list []T, f func(T) bool) bool {
	return !slices.ContainsFunc(list, func(x T) bool { return !f(x) })
}
