package arch

import (
	"go/ast"
	"slices"
	"strings"
	"testing"
)

// layers lists the top-level directories from highest to lowest. A directory imports only from the layers below its
// own, so those that share a layer are independent of each other.
var layers = [][]string{
	{"cmd", "test", "deploy"},
	{"bench"},
	{"node"},
	{"toolchain"},
	{"sendapi", "sendmail", "migrate"},
	{"admin"},
	{"smtp", "delivery"},
	{"config"},
	{"security", "telemetry"},
	{"queue", "policy"},
	{"cluster", "dns"},
	{"mail"},
	{"internal"},
}

// topDirectory returns the first element of a package's directory.
func topDirectory(pkg string) string {
	top, _, _ := strings.Cut(pkg, "/")
	return top
}

// layerIndex returns the index of a package's layer, or -1 if it has none.
func layerIndex(pkg string) int {
	return slices.IndexFunc(layers, func(layer []string) bool { return slices.Contains(layer, topDirectory(pkg)) })
}

func TestImportsPointDownward(t *testing.T) {
	tr := load(t)
	for _, pkg := range tr.names() {
		if layerIndex(pkg) < 0 {
			t.Errorf("%s is in no layer", pkg)
		}
		if strings.Contains(pkg+"/", "/internal/") {
			t.Errorf("%s is in a nested internal directory", pkg)
		}
		for _, target := range tr.moduleImports(pkg) {
			if topDirectory(target) != topDirectory(pkg) && layerIndex(target) <= layerIndex(pkg) {
				t.Errorf("%s imports %s, which is not below it", pkg, target)
			}
		}
	}
}

// forbiddenImports lists the lower directories that a directory must not import. Inbound and outbound mail reach the
// cluster only through the queue, the cluster knows nothing about mail, and bench drives a node as a user does.
var forbiddenImports = map[string][]string{
	"smtp":     {"cluster"},
	"delivery": {"cluster"},
	"cluster":  {"mail"},
	"bench":    {"node", "toolchain", "sendapi", "sendmail", "admin", "smtp", "delivery", "config"},
}

func TestForbiddenImports(t *testing.T) {
	tr := load(t)
	for _, pkg := range tr.names() {
		for _, target := range tr.moduleImports(pkg) {
			if slices.Contains(forbiddenImports[topDirectory(pkg)], topDirectory(target)) {
				t.Errorf("%s must not import %s", pkg, target)
			}
		}
	}
}

// pure maps each pure package to the external packages that it may import.
var pure = map[string][]string{
	"queue/event": {
		"errors", "fmt", "math", "slices", "strings", "strconv", "time", "encoding/binary", "bytes",
		"cmp", "unicode/utf8", "crypto/sha256", "google.golang.org/protobuf/encoding/protowire",
	},
	"queue/codec": {"bytes", "errors", "fmt", "math", "time", "google.golang.org/protobuf/encoding/protowire"},
	"queue/state": {
		"errors", "fmt", "math", "slices", "strings", "strconv", "time", "encoding/binary", "encoding/hex",
		"bytes", "cmp", "maps", "sort", "crypto/sha256", "google.golang.org/protobuf/encoding/protowire",
	},
	"queue/summary": {"cmp", "slices", "strings", "time"},
	"queue/search/syntax": {
		"cmp", "fmt", "net/netip", "slices", "strconv", "strings", "time", "unicode", "unicode/utf8",
		"golang.org/x/net/idna", "golang.org/x/text/cases", "golang.org/x/text/unicode/norm",
	},

	"delivery/failover":      {"net/netip", "slices", "time"},
	"internal/formatversion": nil,
}

// clocks lists the functions of package time that read a clock.
var clocks = []string{"Now", "Since", "Until", "After", "AfterFunc", "Sleep", "Tick", "NewTimer", "NewTicker"}

func TestPurePackages(t *testing.T) {
	tr := load(t)
	for pkg, permitted := range pure {
		for _, path := range tr.imports(pkg) {
			if !strings.HasPrefix(path, module+"/") && !slices.Contains(permitted, path) {
				t.Errorf("%s is pure and must not import %s", pkg, path)
			}
		}
		for _, f := range tr.packages[pkg] {
			ast.Inspect(f.ast, func(n ast.Node) bool {
				switch n := n.(type) {
				case *ast.GoStmt:
					t.Errorf("%s: a pure package starts a goroutine", tr.position(n.Pos()))
				case *ast.SelectorExpr:
					if x, ok := n.X.(*ast.Ident); ok && x.Name == "time" && slices.Contains(clocks, n.Sel.Name) {
						t.Errorf("%s: a pure package calls time.%s", tr.position(n.Pos()), n.Sel.Name)
					}
				}
				return true
			})
		}
	}
}
