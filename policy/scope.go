package policy

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
)

// nameScope describes the names that an expression may use.
type nameScope struct {
	Env *cel.Env
	// AllNames lists all names. ContentNames lists the names and groups that require the message content, which are
	// available only if AllowedGroups includes them.
	AllNames, ContentNames []string
	// AllowedGroups restricts the expression to these groups, unless it is empty. "asked" allows the queries that are
	// reserved for policy rules.
	AllowedGroups []string
	// OtherScopeNames lists names that other kinds of expression know, and OtherScopeContentNames is their Content.
	OtherScopeNames, OtherScopeContentNames []string
}

// Check returns an error for each name that is unknown, unavailable or misused.
func (n nameScope) Check(parsed *cel.Ast) []diagnostic {
	w := nameChecker{nameScope: n, info: parsed.NativeRep().SourceInfo(), rootID: parsed.NativeRep().Expr().ID()}
	w.walk(parsed.NativeRep().Expr(), nil)
	return w.diagnostics
}

type nameChecker struct {
	nameScope
	info        *ast.SourceInfo
	rootID      int64 // the whole expression
	diagnostics []diagnostic
}

// walk checks the names in e recursively. localNames lists the variables of the enclosing macros.
func (w *nameChecker) walk(e ast.Expr, localNames []string) {
	switch e.Kind() {
	case ast.CallKind:
		if w.checkCall(e, localNames) {
			return
		}
		for _, arg := range e.AsCall().Args() {
			w.walk(arg, localNames)
		}
	case ast.ListKind:
		for _, element := range e.AsList().Elements() {
			w.walk(element, localNames)
		}
	case ast.MapKind:
		for _, entry := range e.AsMap().Entries() {
			w.walk(entry.AsMapEntry().Key(), localNames)
			w.walk(entry.AsMapEntry().Value(), localNames)
		}
	case ast.ComprehensionKind:
		c := e.AsComprehension()
		inner := append(slices.Clone(localNames), c.IterVar(), c.IterVar2(), c.AccuVar())
		w.walk(c.IterRange(), localNames)
		w.walk(c.AccuInit(), localNames)
		w.walk(c.LoopCondition(), inner)
		w.walk(c.LoopStep(), inner)
		w.walk(c.Result(), inner)
	case ast.IdentKind, ast.SelectKind:
		path, root := splitDottedName(e)
		if e.Kind() == ast.SelectKind && e.AsSelect().IsTestOnly() && len(w.ContentNames) > 0 && slices.Equal(path[:len(path)-1], []string{"header"}) {
			w.addDiagnostic(root, fmt.Sprintf(`has() cannot test for a header, because a missing header reads as "": write %q in header`, path[1]))
			return
		}
		if root == nil {
			w.walk(e.AsSelect().Operand(), localNames)
			return
		}
		switch name := strings.Join(path, "."); {
		case slices.Contains(localNames, path[0]):
		case e.AsSelect().IsTestOnly() && slices.Contains(w.AllNames, name):
			w.addDiagnostic(root, presenceHint(name))
		default:
			w.checkName(root, path)
		}
	}
}

// policyOnlyNames lists the variables that only policy rules can use, in addition to rates.
var policyOnlyNames = []string{"rcpt.known", "rcpt.refusal", "rcpt.verified", "sender.known", "sender.verified", "spf.result"}

// policyOnlySuffix ends the message about a name that only policy rules can use.
const policyOnlySuffix = " is available only in policy rules"

// checkCall checks the function and target of a call. It returns true if it reported an error, so that the
// arguments can be skipped.
func (w *nameChecker) checkCall(e ast.Expr, localNames []string) (done bool) {
	call := e.AsCall()
	name := call.FunctionName()
	target := e
	message := ""
	switch {
	// A name with a dash, such as lists.a-b, parses as a subtraction.
	case name == operators.Subtract:
		var path []string
		path, target = splitDottedName(call.Args()[0])
		message = dashHint(path, w.AllNames)
	case !call.IsMemberFunction():
		if (name == "dnsbl" || name == "policy_service") && w.queriesForbidden() {
			message = name + policyOnlySuffix
		} else if name == "policy_service" {
			message = checkServiceAddress(call.Args())
			if message != "" {
				target = call.Args()[0]
			}
		}
	case w.isQualifiedCall(call):
		target = call.Target()
		if name == "takes_mail" && w.queriesForbidden() {
			message = "dns.takes_mail" + policyOnlySuffix
		}
	default:
		var path []string
		path, target = splitDottedName(call.Target())
		if target != nil && !slices.Contains(localNames, path[0]) {
			message = describeCallError(path, name, len(call.Args()), w.AllNames)
		}
		if message == "" {
			w.walk(call.Target(), localNames)
		}
	}
	if message != "" {
		w.addDiagnostic(target, message)
	}
	return message != ""
}

// serviceAddressPattern matches the address of a policy service.
var serviceAddressPattern = regexp.MustCompile(`^((inet:)?[^\s/]+:\d+|(unix:)?/\S+)$`)

// checkServiceAddress returns a message if args is a literal that is not a valid list of policy service
// addresses, and otherwise "".
func checkServiceAddress(args []ast.Expr) string {
	if len(args) != 1 || args[0].Kind() != ast.LiteralKind {
		return ""
	}
	text, ok := args[0].AsLiteral().(types.String)
	servers := strings.FieldsFunc(string(text), func(r rune) bool { return r == ' ' || r == ',' })
	if !ok || (len(servers) > 0 && !slices.ContainsFunc(servers, func(s string) bool { return !serviceAddressPattern.MatchString(s) })) {
		return ""
	}
	return fmt.Sprintf(`expected a policy service address such as "127.0.0.1:10023" or "/run/service.sock", got %q`, string(text))
}

// queriesForbidden reports whether the expression may not use the queries that are reserved for policy rules.
func (w *nameChecker) queriesForbidden() bool {
	return len(w.AllowedGroups) > 0 && !slices.Contains(w.AllowedGroups, "asked")
}

// isQualifiedCall reports whether call is of a function with a dotted name, such as ip.isCanonical(…).
func (w *nameChecker) isQualifiedCall(call ast.CallExpr) bool {
	path, root := splitDottedName(call.Target())
	return root != nil && w.Env.HasFunction(strings.Join(append(path, call.FunctionName()), "."))
}

// splitDottedName returns the components of a dotted name a.b.c and its first identifier. root is nil if e is not
// such a name.
func splitDottedName(e ast.Expr) (path []string, root ast.Expr) {
	switch e.Kind() {
	case ast.IdentKind:
		return []string{e.AsIdent()}, e
	case ast.SelectKind:
		path, root = splitDottedName(e.AsSelect().Operand())
		return append(path, e.AsSelect().FieldName()), root
	}
	return nil, nil
}

// checkName reports an error unless path is an available name or a type name such as string.
func (w *nameChecker) checkName(root ast.Expr, path []string) {
	name := strings.TrimPrefix(strings.Join(path[:min(nameDepth(path[0]), len(path))], "."), ".")
	group, _, _ := strings.Cut(name, ".")
	known := slices.Contains(w.AllNames, name) || (slices.Contains(w.AllNames, group) && (group == "header" || group == "vars"))
	message := ""
	switch {
	case known && (slices.Contains(policyOnlyNames, name) || group == "rates") && w.queriesForbidden():
		message = name + policyOnlySuffix
	case known && w.isUnavailable(name), !known && w.isKnownElsewhere(name):
		message = name + " is not available here; " + w.explainUnavailable(name)
	case known || w.isTypeName(group):
		return
	default:
		hint, suggests := nameHint(path, w.AllNames, w.availableRoots(), root.ID() == w.rootID)
		d := w.diagnostic(root, "unknown name "+name+hint)
		d.UnknownName = name
		d.HasSuggestion = suggests
		w.diagnostics = append(w.diagnostics, d)
		return
	}
	w.addDiagnostic(root, message)
}

// isKnownElsewhere reports whether another kind of expression has the variable. A bare word does not count, because
// it is more likely a string without its quotes.
func (w *nameChecker) isKnownElsewhere(name string) bool {
	group, _, qualified := strings.Cut(name, ".")
	if group == "header" || group == "parts" || group == "fields" {
		return slices.Contains(w.OtherScopeNames, group) && !slices.Contains(w.AllNames, group)
	}
	return qualified && slices.Contains(w.OtherScopeNames, name)
}

// explainUnavailable says where a variable is available, and what the expression can use instead.
func (w *nameChecker) explainUnavailable(name string) string {
	group, _, _ := strings.Cut(name, ".")
	switch {
	case group == "from" || group == "header":
		return describeAvailability(name)
	case slices.Contains(w.OtherScopeContentNames, group) || slices.Contains(w.OtherScopeContentNames, name):
		return "only policy.content rules can use it, after the message content is received"
	case len(w.AllowedGroups) == 0:
		return describeAvailability(name)
	}
	return fmt.Sprintf("you can use only %s, nets and lists; %s", strings.Join(w.variableGroups(), ", "), describeAvailability(name))
}

// variableGroups returns AllowedGroups without the pseudo-group "asked".
func (w *nameChecker) variableGroups() []string {
	return slices.DeleteFunc(slices.Clone(w.AllowedGroups), func(group string) bool { return group == "asked" })
}

// addDiagnostic records an error at the position of an expression.
func (w *nameChecker) addDiagnostic(at ast.Expr, message string) {
	w.diagnostics = append(w.diagnostics, w.diagnostic(at, message))
}

// diagnostic returns an error at the position of an expression.
func (w *nameChecker) diagnostic(at ast.Expr, message string) diagnostic {
	location := w.info.GetStartLocation(at.ID())
	return diagnostic{Line: location.Line(), Column: location.Column() + 1, Message: message}
}

// globalGroups lists the groups that the configuration and rules define, which are available in every context.
var globalGroups = []string{"nets", "lists", "lookups", "env", "applications", "hostname", "hostnames", "zone", "vars", "rates"}

// isUnavailable reports whether name is outside the groups that the expression may use.
func (w *nameChecker) isUnavailable(name string) bool {
	group, _, _ := strings.Cut(name, ".")
	if w.needsContent(name) {
		return true
	}
	return len(w.AllowedGroups) > 0 && !slices.Contains(globalGroups, group) && !slices.Contains(w.AllowedGroups, group)
}

// needsContent reports whether name requires message content that is not available in this context.
func (w *nameChecker) needsContent(name string) bool {
	group, _, _ := strings.Cut(name, ".")
	return slices.ContainsFunc(w.ContentNames, func(of string) bool { return (of == group || of == name) && !slices.Contains(w.AllowedGroups, of) })
}

// isTypeName reports whether CEL itself defines name, as it does for types.
func (w *nameChecker) isTypeName(name string) bool {
	_, ok := w.Env.CELTypeProvider().FindIdent(name)
	return ok
}

// availableRoots returns the distinct first components of the known names, except for unavailable content groups.
func (w *nameChecker) availableRoots() []string {
	var roots []string
	for _, known := range w.AllNames {
		root, _, _ := strings.Cut(known, ".")
		if !slices.Contains(roots, root) && (!slices.Contains(w.ContentNames, root) || slices.Contains(w.AllowedGroups, root)) {
			roots = append(roots, root)
		}
	}
	return roots
}
