package diagnose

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

// Names are what an expression may name.
type Names struct {
	Env *cel.Env
	// Known are all names, Content those, or groups of them, for which the message's
	// content is read: they are known only to expressions that say so.
	Known, Content []string
	// Groups are the ones that this expression sees, all without any. "asked" stands for
	// what only rules of the policy can ask.
	Groups []string
}

// Check finds names that are not known.
func (n Names) Check(parsed *cel.Ast) []Mistake {
	w := nameWalk{Names: n, info: parsed.NativeRep().SourceInfo(), top: parsed.NativeRep().Expr().ID()}
	w.walk(parsed.NativeRep().Expr(), nil)
	return w.found
}

type nameWalk struct {
	Names
	info  *ast.SourceInfo
	top   int64 // the whole expression
	found []Mistake
}

// walk descends; local are the variables of the macros around e.
func (w *nameWalk) walk(e ast.Expr, local []string) {
	switch e.Kind() {
	case ast.CallKind:
		if w.call(e, local) {
			return
		}
		for _, arg := range e.AsCall().Args() {
			w.walk(arg, local)
		}
	case ast.ListKind:
		for _, element := range e.AsList().Elements() {
			w.walk(element, local)
		}
	case ast.MapKind:
		for _, entry := range e.AsMap().Entries() {
			w.walk(entry.AsMapEntry().Key(), local)
			w.walk(entry.AsMapEntry().Value(), local)
		}
	case ast.ComprehensionKind:
		c := e.AsComprehension()
		inner := append(slices.Clone(local), c.IterVar(), c.IterVar2(), c.AccuVar())
		w.walk(c.IterRange(), local)
		w.walk(c.AccuInit(), local)
		w.walk(c.LoopCondition(), inner)
		w.walk(c.LoopStep(), inner)
		w.walk(c.Result(), inner)
	case ast.IdentKind, ast.SelectKind:
		path, root := selection(e)
		if e.Kind() == ast.SelectKind && e.AsSelect().IsTestOnly() && len(w.Content) > 0 && slices.Equal(path[:len(path)-1], []string{"header"}) {
			w.fault(root, fmt.Sprintf(`has() cannot test for a header, because a missing header reads as "": write %q in header`, path[1]))
			return
		}
		if root == nil {
			w.walk(e.AsSelect().Operand(), local)
			return
		}
		if !slices.Contains(local, path[0]) {
			w.check(root, path)
		}
	}
}

// asked are the names that only rules of the policy can ask, beside rates.
var asked = []string{"rcpt.known", "rcpt.refusal", "rcpt.verified", "sender.known", "sender.verified", "spf.result"}

// onlyPolicy is said of what other expressions than rules of the policy cannot ask.
const onlyPolicy = " is available only in policy rules"

// call looks at the function and its target; done where its arguments do not matter.
func (w *nameWalk) call(e ast.Expr, local []string) (done bool) {
	call := e.AsCall()
	name, target, what := call.FunctionName(), e, ""
	switch {
	case name == operators.Subtract:
		var path []string
		path, target = selection(call.Args()[0])
		what = Dash(path, w.Known)
	case !call.IsMemberFunction():
		if (name == "dnsbl" || name == "policy_service") && w.unasked() {
			what = name + onlyPolicy
		} else if name == "policy_service" {
			if what = misplaced(call.Args()); what != "" {
				target = call.Args()[0]
			}
		}
	case w.qualified(call):
		if target = call.Target(); name == "takes_mail" && w.unasked() {
			what = "dns.takes_mail" + onlyPolicy
		}
	default:
		var path []string
		if path, target = selection(call.Target()); target != nil && !slices.Contains(local, path[0]) {
			what = Call(path, name, len(call.Args()), w.Known)
		}
		if what == "" {
			w.walk(call.Target(), local)
		}
	}
	if what != "" {
		w.fault(target, what)
	}
	return what != ""
}

// server is where a policy service listens.
var server = regexp.MustCompile(`^((inet:)?[^\s/]+:\d+|(unix:)?/\S+)$`)

// misplaced says what is wrong with a text that is no place of a policy service, or has none.
func misplaced(args []ast.Expr) string {
	if len(args) != 1 || args[0].Kind() != ast.LiteralKind {
		return ""
	}
	text, ok := args[0].AsLiteral().(types.String)
	servers := strings.FieldsFunc(string(text), func(r rune) bool { return r == ' ' || r == ',' })
	if !ok || len(servers) > 0 && !slices.ContainsFunc(servers, func(s string) bool { return !server.MatchString(s) }) {
		return ""
	}
	return fmt.Sprintf(`expected a policy service address such as "127.0.0.1:10023" or "/run/service.sock", got %q`, string(text))
}

// unasked reports whether what takes its time cannot be asked.
func (w *nameWalk) unasked() bool { return len(w.Groups) > 0 && !slices.Contains(w.Groups, "asked") }

// qualified reports whether the call is of a function with a dotted name, as
// ip.isCanonical(…).
func (w *nameWalk) qualified(call ast.CallExpr) bool {
	path, root := selection(call.Target())
	return root != nil && w.Env.HasFunction(strings.Join(append(path, call.FunctionName()), "."))
}

// selection is a chain of names a.b.c and its first part, nil if e is more
// than that.
func selection(e ast.Expr) (path []string, root ast.Expr) {
	switch e.Kind() {
	case ast.IdentKind:
		return []string{e.AsIdent()}, e
	case ast.SelectKind:
		path, root = selection(e.AsSelect().Operand())
		return append(path, e.AsSelect().FieldName()), root
	}
	return nil, nil
}

// check accepts a known name, and type names such as string.
func (w *nameWalk) check(root ast.Expr, path []string) {
	name := strings.TrimPrefix(strings.Join(path[:min(Depth(path[0]), len(path))], "."), ".")
	group, _, _ := strings.Cut(name, ".")
	known := slices.Contains(w.Known, name) || slices.Contains(w.Known, group) && (group == "header" || group == "vars")
	what := ""
	switch {
	case known && (slices.Contains(asked, name) || group == "rates") && w.unasked():
		what = name + onlyPolicy
	case known && group == "from" && w.outOfReach(name):
		what = fmt.Sprintf("%s is not available here; it comes from the From header, which only policy.content, dkim and arc rules can read", name)
	case known && group == "header" && w.outOfReach(name):
		what = "header is not available here; only policy.content rules and the conditions of routers, priorities and dsn can use it"
	case known && w.beforeContent(name):
		what = name + " is not available here; only policy.content rules can use it, after the message content is received"
	case known && w.outOfReach(name):
		what = fmt.Sprintf("%s is not available here; you can use only %s, nets and lists", name, strings.Join(w.known(), ", "))
	case known || w.typeName(group):
		return
	default:
		what = "unknown name " + name + Name(path, w.Known, w.roots(), root.ID() == w.top)
	}
	w.fault(root, what)
}

// known are the groups without what is none.
func (w *nameWalk) known() []string {
	return slices.DeleteFunc(slices.Clone(w.Groups), func(group string) bool { return group == "asked" })
}

func (w *nameWalk) fault(at ast.Expr, what string) {
	where := w.info.GetStartLocation(at.ID())
	w.found = append(w.found, Mistake{where.Line(), where.Column() + 1, what})
}

// everywhere are the groups that an operator and rules fill.
var everywhere = []string{"nets", "lists", "lookups", "env", "hostname", "zone", "vars", "rates"}

func (w *nameWalk) outOfReach(name string) bool {
	group, _, _ := strings.Cut(name, ".")
	if w.beforeContent(name) {
		return true
	}
	return len(w.Groups) > 0 && !slices.Contains(everywhere, group) && !slices.Contains(w.Groups, group)
}

// beforeContent reports whether a name is that of something in the content, which is not here.
func (w *nameWalk) beforeContent(name string) bool {
	group, _, _ := strings.Cut(name, ".")
	return slices.ContainsFunc(w.Content, func(of string) bool { return (of == group || of == name) && !slices.Contains(w.Groups, of) })
}

func (w *nameWalk) typeName(name string) bool {
	_, ok := w.Env.CELTypeProvider().FindIdent(name)
	return ok
}

func (w *nameWalk) roots() []string {
	var roots []string
	for _, known := range w.Known {
		root, _, _ := strings.Cut(known, ".")
		if !slices.Contains(roots, root) && (!slices.Contains(w.Content, root) || slices.Contains(w.Groups, root)) {
			roots = append(roots, root)
		}
	}
	return roots
}
