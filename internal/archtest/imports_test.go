package archtest

import (
	"go/ast"
	"slices"
	"strings"
	"testing"
)

// arrows is the import table of the house: what a room may import of ours. A
// room's name stands for its subpackages too, unless one has a row of its own;
// a target that ends in / stands for a folder and all below it. A room may
// always import its own subpackages.
var arrows = map[string][]string{
	"cmd":                {"*"},
	"node":               {"*"},
	"smtp":               {"queue", "queue/event", "queue/state", "internal/mail", "internal/mail/", "internal/policy", "internal/rewrite", "internal/dns", "internal/mailauth", "internal/mailauth/", "internal/submission", "internal/filter", "internal/need"},
	"delivery":           {"delivery/", "internal/known", "queue", "queue/event", "queue/state", "internal/mail", "internal/policy", "internal/rewrite", "internal/dns", "internal/tlspolicy", "internal/mailauth", "internal/mailauth/", "internal/mail/header", "internal/mail/encoded"},
	"queue":              {"queue/", "cluster", "internal/mail", "internal/mail/header", "internal/mail/feedback", "internal/mail/encoded"},
	"queue/state":        {"queue/event", "queue/event/codec", "internal/mail"},
	"queue/event":        {"internal/mail"},
	"cluster":            {"cluster/"},
	"bench":              {"bench/", "internal/need"},
	"bench/history":      {"cluster/store/", "queue/event", "queue/state", "queue/state/", "internal/mail"},
	"deploy":             {},
	"internal/mail":      {},
	"internal/mailauth":  {"internal/mail", "internal/mail/header", "internal/dns", "internal/policy", "internal/need"},
	"internal/policy":    {"internal/mail", "internal/mail/parts"},
	"internal/rewrite":   {"internal/mail", "internal/mail/header", "internal/policy"},
	"internal/dns":       {"internal/mail", "internal/need"},
	"internal/tlspolicy": {"internal/mail", "internal/dns"},
	"internal/filter":    {"internal/mail", "internal/mail/header", "internal/policy", "internal/need"},
	"internal/lookup":    {},
	"internal/login":     {"internal/mail", "internal/lookup", "internal/lookup/ldapdir", "internal/need"},
	"internal/table":     {"internal/mail", "internal/need"},
	"internal/known":     {"internal/mail"},
	"internal/config":    {"internal/known", "internal/mail", "internal/mail/header", "internal/policy", "internal/telemetry/outlet"},
	"internal/migrate":   {"internal/mail"},
	"internal/telemetry": {"internal/mail"},
	"internal/maillog":   {"internal/mail", "queue/event", "queue/state", "internal/need"},
	"internal/pressure":  {},
	"internal/need":      {},
	"internal/clients":   {},
	"internal/stats":     {"queue/call", "queue/event", "queue/state", "internal/mail"},
	"internal/refusals":  {"queue/call", "queue/search/words", "internal/mail"},
	"internal/audit":     {"queue/notes"},
	"internal/admin":     {"internal/audit", "internal/refusals", "internal/stats", "internal/clients", "queue", "queue/event", "queue/state", "queue/search/words", "queue/feed", "cluster", "internal/mail", "internal/mail/encoded", "internal/policy"},
	"internal/alarm":     {"internal/admin/api"},
	"internal/view":      {"internal/admin/api", "internal/clients", "internal/login", "internal/login/guesses", "internal/mail", "internal/need"},
	"internal/api":       {"internal/known", "queue", "queue/event", "queue/state", "queue/spool", "internal/clients", "internal/mail", "internal/mail/header", "internal/admin", "internal/admin/api", "internal/login/guesses", "internal/need"},
	"internal/sim":       {"*"},
	"internal/archtest":  {},
	"internal/textfile":  {},
	"internal/fault":     {},

	"internal/submission":    {"internal/mail", "internal/mail/header"},
	"internal/policyservice": {"internal/mail", "internal/policy", "internal/need"},
	"internal/sendmail":      {"internal/mail", "internal/mail/header", "internal/submission", "internal/need"},
}

// common are packages that every room may import.
var common = []string{"internal/textfile", "internal/fault"}

// room finds the row for a package: its own or that of the nearest folder
// above.
func room(pkg string) (string, bool) {
	for name := pkg; ; {
		if _, ok := arrows[name]; ok {
			return name, true
		}
		i := strings.LastIndexByte(name, '/')
		if i < 0 {
			return "", false
		}
		name = name[:i]
	}
}

func TestImportsFollowTheTable(t *testing.T) {
	tr := load(t)
	for _, pkg := range tr.names() {
		name, ok := room(pkg)
		if !ok {
			t.Errorf("%s: the import table has no row for it", pkg)
			continue
		}
		for _, target := range tr.ours(pkg) {
			if !allowed(name, target) {
				t.Errorf("%s must not import %s", pkg, target)
			}
		}
	}
}

func allowed(room, target string) bool {
	if slices.Contains(common, target) || target == room || strings.HasPrefix(target, room+"/") {
		return true
	}
	for _, a := range arrows[room] {
		if a == "*" || a == target || (strings.HasSuffix(a, "/") && strings.HasPrefix(target, a)) {
			return true
		}
	}
	return false
}

// layers are the top-level folders, the upper ones first: a package imports none of a layer above
// its own.
var layers = [][]string{{"bench", "cmd"}, {"node"}, {"smtp", "delivery"}, {"internal"}, {"queue"}, {"cluster"}}

// base has no layer: all may import it, and it imports nothing else of ours.
var base = []string{"internal/mail", "internal/textfile", "internal/fault", "internal/need"}

func TestLayers(t *testing.T) {
	layer := func(pkg string) int {
		top, _, _ := strings.Cut(pkg, "/")
		return slices.IndexFunc(layers, func(l []string) bool { return slices.Contains(l, top) })
	}
	tr := load(t)
	for _, pkg := range tr.names() {
		for _, target := range tr.ours(pkg) {
			if isBase(pkg) && !isBase(target) || !isBase(target) && layer(target) < layer(pkg) {
				t.Errorf("%s imports %s, which is above it", pkg, target)
			}
		}
	}
}

func isBase(pkg string) bool {
	return slices.ContainsFunc(base, func(b string) bool { return pkg == b || strings.HasPrefix(pkg, b+"/") })
}

func TestLongestChain(t *testing.T) {
	const most = 12 // a command asks the node, and a node delivers by conditions that see parts of messages
	tr := load(t)
	known := map[string][]string{}
	var chain func(pkg string) []string
	chain = func(pkg string) []string {
		if c, ok := known[pkg]; ok {
			return c
		}
		var longest []string
		for _, next := range tr.ours(pkg) {
			if c := chain(next); len(c) > len(longest) {
				longest = c
			}
		}
		known[pkg] = append([]string{pkg}, longest...)
		return known[pkg]
	}
	for _, pkg := range tr.names() {
		if c := chain(pkg); len(c) > most {
			t.Errorf("chain of %d packages, at most %d: %s", len(c), most, strings.Join(c, " → "))
		}
	}
}

// pure packages are functions of their arguments: what they may import.
var pure = map[string][]string{
	"queue/event":        {"errors", "fmt", "math", "slices", "strings", "strconv", "time", "encoding/binary", "bytes", "cmp", "unicode/utf8", "crypto/sha256", "google.golang.org/protobuf/encoding/protowire"},
	"queue/event/codec":  {"bytes", "errors", "fmt", "math", "time", "google.golang.org/protobuf/encoding/protowire"},
	"queue/state":        {"errors", "fmt", "math", "slices", "strings", "strconv", "time", "encoding/binary", "encoding/hex", "bytes", "cmp", "maps", "sort", "crypto/sha256", "google.golang.org/protobuf/encoding/protowire"},
	"queue/state/roster": {"fmt", "time"},
	"queue/search/words": {"fmt", "net/netip", "slices", "strconv", "strings", "time", "unicode", "unicode/utf8", "golang.org/x/text/cases", "golang.org/x/text/unicode/norm"},
}

// clocks are the functions of package time that look at a clock.
var clocks = []string{"Now", "Since", "Until", "After", "AfterFunc", "Sleep", "Tick", "NewTimer", "NewTicker"}

func TestPurePackages(t *testing.T) {
	tr := load(t)
	for pkg, may := range pure {
		for _, path := range tr.imports(pkg) {
			if !strings.HasPrefix(path, module+"/") && !slices.Contains(may, path) {
				t.Errorf("%s is pure and must not import %s", pkg, path)
			}
		}
		for _, f := range tr.packages[pkg] {
			ast.Inspect(f.ast, func(n ast.Node) bool {
				switch n := n.(type) {
				case *ast.GoStmt:
					t.Errorf("%s: a pure package starts a goroutine", tr.at(n.Pos()))
				case *ast.SelectorExpr:
					if x, ok := n.X.(*ast.Ident); ok && x.Name == "time" && slices.Contains(clocks, n.Sel.Name) {
						t.Errorf("%s: a pure package calls time.%s", tr.at(n.Pos()), n.Sel.Name)
					}
				}
				return true
			})
		}
	}
}
