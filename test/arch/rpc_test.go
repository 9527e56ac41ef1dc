package arch

import (
	"go/ast"
	"go/types"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// rpcAdapters lists the files that may send or register an RPC without its types.
var rpcAdapters = []string{"internal/rpc/handler.go", "cluster/node.go"}

func TestPeerCallsAreTyped(t *testing.T) {
	tr := load(t)
	for _, files := range tr.packages {
		for _, f := range files {
			if slices.Contains(rpcAdapters, f.path) {
				continue
			}
			ast.Inspect(f.ast, func(n ast.Node) bool {
				if isUntypedRPC(n) {
					t.Errorf("%s: declare an rpc.Method, and use its Call, CallAll or Handle", tr.position(n.Pos()))
				}
				return true
			})
		}
	}
}

// isUntypedRPC reports whether n uses a replaced helper, or calls Call or Handle directly on a node.
func isUntypedRPC(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.SelectorExpr:
		return types.ExprString(n) == "rpc.NewHandler"
	case *ast.CallExpr:
		method, ok := n.Fun.(*ast.SelectorExpr)
		if !ok {
			return false
		}
		receiver := strings.ToLower(path.Ext("." + types.ExprString(method.X)))
		isNode := slices.Contains([]string{".n", ".o", ".node", ".cluster", ".members", ".port", ".registry"}, receiver)
		return isNode && ((method.Sel.Name == "Call" && len(n.Args) == 4) || (strings.HasPrefix(method.Sel.Name, "Handle") && len(n.Args) == 2))
	}
	return false
}

// valueSpecs holds the module's constants and variables by directory and name, such as "cluster.methodPing".
type valueSpecs map[string]*ast.ValueSpec

func loadValueSpecs(t *testing.T) valueSpecs {
	all := valueSpecs{}
	for pkg, files := range load(t).packages {
		for _, f := range files {
			ast.Inspect(f.ast, func(n ast.Node) bool {
				if spec, ok := n.(*ast.ValueSpec); ok && len(spec.Values) == 1 {
					all[pkg+"."+spec.Names[0].Name] = spec
				}
				_, isFunction := n.(*ast.FuncDecl)
				return !isFunction
			})
		}
	}
	return all
}

// stringValue evaluates a constant expression of the package, or returns "".
func (d valueSpecs) stringValue(pkg string, e ast.Expr) string {
	switch e := e.(type) {
	case *ast.BasicLit:
		text, _ := strconv.Unquote(e.Value)
		return text
	case *ast.CallExpr:
		return d.stringValue(pkg, e.Args[0])
	case *ast.Ident:
		return d.stringValue(pkg, d[pkg+"."+e.Name].Values[0])
	case *ast.SelectorExpr:
		for name := range d {
			if strings.HasSuffix(name, "/"+types.ExprString(e)) {
				return d.stringValue(strings.TrimSuffix(name, path.Ext(name)), e.Sel)
			}
		}
	}
	return ""
}

// methodNames returns the wire names of all declared methods.
func (d valueSpecs) methodNames() (names []string) {
	for name, spec := range d {
		if spec.Type != nil && strings.HasPrefix(types.ExprString(spec.Type), "rpc.Method[") {
			names = append(names, d.stringValue(strings.TrimSuffix(name, path.Ext(name)), spec.Values[0]))
		}
	}
	return names
}

// A restricted witness must learn no mail and no secret. Review a method's response before adding it here.
func TestMethodsThatAWitnessMayCall(t *testing.T) {
	want := strings.Fields(`admin.own authority.certify authority.has_key cluster.bootstrap cluster.introduce cluster.map
		cluster.order cluster.ping cluster.promises cluster.released cluster.replica configuration.version
		counters.hand queue.clock`)
	d := loadValueSpecs(t)
	declared := d.methodNames()
	var got []string
	for _, e := range d["cluster.witnessMethods"].Values[0].(*ast.CompositeLit).Elts {
		name := d.stringValue("cluster", e)
		got = append(got, name)
		if !slices.Contains(declared, name) {
			t.Errorf("a witness may call %q, which is not declared", name)
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("a witness may call %v, want %v", got, want)
	}
}

// Older nodes call these methods during a rolling upgrade.
func TestReleasedMethodsKeepTheirNames(t *testing.T) {
	declared := loadValueSpecs(t).methodNames()
	for name := range strings.FieldsSeq(releasedMethods) {
		if !slices.Contains(declared, name) {
			t.Errorf("the released RPC %q is not declared", name)
		}
	}
}

const releasedMethods = `
acme.answer admin.drain admin.own api.port archive.lend archive.read audit.collect authority.adopt
authority.begin authority.certify authority.has_key authority.renew authority.sign cluster.bootstrap
cluster.content cluster.digest cluster.digest_at cluster.digest_verdict cluster.introduce cluster.map
cluster.notice cluster.order cluster.ping cluster.promises cluster.released cluster.replica
cluster.stored_content cluster.transfer configuration.check configuration.counts configuration.files
configuration.reapply configuration.state configuration.version counters.count counters.hand counters.list
delivery.bounce delivery.explain delivery.failures delivery.trace domain.profile files.compare files.inventory
queue.ages queue.attempts queue.audit queue.awaited queue.backlog queue.chargedKeys queue.clock queue.content
queue.count queue.first queue.led queue.list queue.news queue.next queue.notes queue.outcomes queue.past
queue.permits queue.permits.changed queue.permits.held queue.propose queue.read queue.resume queue.search
queue.show queue.told queue.unsettled refusals.find relay.listeners stats.seconds stats.sheets stats.weights
view.applications view.keys view.sites view.user view.where view.work
`
