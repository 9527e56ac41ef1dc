package archtest

import (
	"go/ast"
	"slices"
	"strings"
	"testing"
)

// allowedImports lists which of our packages each package may import. A row also covers subpackages that have
// no row of their own, and a package may always import those. A target that ends in "/" matches everything
// below that directory. Any package may import those in internal/system.
var allowedImports = map[string][]string{
	"cmd":                           {"*"},
	"node":                          {"*"},
	"smtp":                          {"internal/mailflow", "queue", "queue/event", "queue/state", "mail", "mail/", "internal/policy", "internal/policy/rewrite", "internal/dns", "internal/security/mailauth", "internal/security/mailauth/", "internal/policy/submission", "internal/policy/filter", "internal/test/certs", "internal/test/testenv"},
	"delivery":                      {"delivery/", "internal/security/loginbudget", "internal/mailflow", "internal/policy/providers", "queue", "queue/event", "queue/permits", "queue/state", "mail", "internal/policy", "internal/policy/rewrite", "internal/dns", "internal/security/tlspolicy", "internal/security/mailauth", "internal/security/mailauth/", "mail/header", "mail/encoded"},
	"queue":                         {"queue/", "cluster", "cluster/pack", "mail", "mail/header", "mail/feedback", "mail/encoded"},
	"queue/state":                   {"queue/event", "queue/event/codec", "mail"},
	"queue/event":                   {"mail"},
	"cluster":                       {"cluster/"},
	"bench":                         {"bench/", "internal/test/testenv"},
	"bench/history":                 {"cluster/store/", "queue/event", "queue/state", "queue/state/", "mail"},
	"deploy":                        {},
	"mail":                          {},
	"internal/security/mailauth":    {"mail", "mail/header", "internal/dns", "internal/policy", "internal/test/testenv"},
	"internal/policy":               {"mail", "mail/encoded", "mail/header", "mail/parts"},
	"internal/policy/rewrite":       {"mail", "mail/header", "internal/policy"},
	"internal/dns":                  {"mail", "internal/test/testenv"},
	"internal/security/tlspolicy":   {"mail", "internal/dns"},
	"internal/policy/filter":        {"mail", "mail/header", "internal/policy", "internal/test/testenv"},
	"internal/policy/lookup":        {},
	"internal/security/login":       {"mail", "internal/policy/lookup", "internal/policy/lookup/ldapdir", "internal/test/testenv"},
	"internal/policy/table":         {"mail", "internal/test/testenv"},
	"internal/policy/providers":     {"mail"},
	"internal/config":               {"internal/policy/providers", "mail", "mail/header", "internal/policy", "internal/policy/rewrite", "internal/telemetry/logsink"},
	"internal/migrate":              {"mail"},
	"internal/telemetry":            {"mail"},
	"internal/telemetry/maillog":    {"mail", "queue/event", "queue/state", "internal/test/testenv"},
	"internal/system":               {},
	"internal/test/testenv":         {},
	"internal/security/clientlimit": {},
	"internal/security/loginbudget": {},
	"internal/admin/stats":          {"queue/call", "queue/event", "queue/state", "mail"},
	"internal/admin/rejectlog":      {"queue/call", "queue/search/words", "mail"},
	"internal/admin/audit":          {"queue/call", "queue/clock", "queue/event", "queue/state"},
	"internal/admin":                {"internal/mailimport/outcomes", "internal/admin/audit", "internal/admin/rejectlog", "internal/admin/stats", "internal/security/clientlimit", "queue", "queue/event", "queue/state", "queue/search", "queue/search/words", "queue/feed", "queue/call", "cluster", "mail", "mail/encoded", "internal/policy"},
	"internal/admin/alert":          {"internal/admin/api", "internal/mailflow"},
	"internal/mailflow":             {"mail", "mail/encoded", "internal/policy/providers"},
	"internal/admin/webui":          {"internal/admin/api", "internal/security/clientlimit", "internal/security/login", "internal/security/login/lockout", "mail", "internal/test/testenv"},
	"internal/sendapi":              {"internal/policy/providers", "queue", "queue/event", "queue/search", "queue/search/words", "queue/state", "queue/spool", "internal/security/clientlimit", "mail", "mail/header", "internal/admin", "internal/admin/api", "internal/security/login/lockout", "internal/test/testenv"},
	"internal/fallbackqueue":        {"mail", "queue", "queue/clock", "queue/content", "queue/event", "queue/spool", "queue/state", "queue/state/"},
	"internal/mailimport":           {"internal/fallbackqueue", "cluster/store", "cluster/store/", "internal/admin/api", "mail", "queue", "queue/content", "queue/event", "queue/state", "queue/state/"},
	"internal/test/certs":           {},
	"internal/test/complexity":      {"*"},
	"internal/test/e2e":             {},
	"internal/test/leak":            {},
	"internal/test/sim":             {"*"},
	"internal/test/container":       {},
	"internal/test/kubernetes":      {"internal/test/testenv"},
	"internal/test/models":          {"internal/test/testenv"},
	"internal/test/nexthop":         {},
	"internal/test/outage":          {},
	"internal/test/archtest":        {},

	"internal/policy/submission":    {"mail", "mail/encoded", "mail/header"},
	"internal/policy/policyservice": {"mail", "internal/policy", "internal/test/testenv"},
	"internal/sendmail":             {"mail", "mail/header", "mail/repair", "internal/policy/submission", "internal/test/testenv"},
}

// importRow returns the row of allowedImports for a package: its own or that of its nearest ancestor.
func importRow(pkg string) (string, bool) {
	for name := pkg; ; {
		if _, ok := allowedImports[name]; ok {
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
		name, ok := importRow(pkg)
		if !ok {
			t.Errorf("%s: the import table has no row for it", pkg)
			continue
		}
		for _, target := range tr.moduleImports(pkg) {
			if !allowed(name, target) {
				t.Errorf("%s must not import %s", pkg, target)
			}
		}
	}
}

func allowed(from, target string) bool {
	if owner, _ := importRow(target); strings.HasPrefix(target, "internal/system/") || owner == from {
		return true
	}
	for _, a := range allowedImports[from] {
		if a == "*" || a == target || (strings.HasSuffix(a, "/") && strings.HasPrefix(target, a)) {
			return true
		}
	}
	return false
}

// layers lists the top-level directories from highest to lowest. No package imports from a higher layer.
var layers = [][]string{{"bench", "cmd"}, {"node"}, {"smtp", "delivery"}, {"internal"}, {"queue"}, {"cluster"}, {"mail"}}

// base is below all layers: any package may import it, and it imports nothing else of ours.
var base = []string{"internal/system", "internal/test/testenv"}

func TestLayers(t *testing.T) {
	layer := func(pkg string) int {
		if pkg == "internal/test/complexity" {
			return 0 // a command, like those in cmd
		}
		top, _, _ := strings.Cut(pkg, "/")
		return slices.IndexFunc(layers, func(l []string) bool { return slices.Contains(l, top) })
	}
	tr := load(t)
	for _, pkg := range tr.names() {
		for _, target := range tr.moduleImports(pkg) {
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
	const limit = 12 // command → node → delivery → policy conditions → message parts
	tr := load(t)
	known := map[string][]string{}
	var chain func(pkg string) []string
	chain = func(pkg string) []string {
		if c, ok := known[pkg]; ok {
			return c
		}
		var longest []string
		for _, next := range tr.moduleImports(pkg) {
			if c := chain(next); len(c) > len(longest) {
				longest = c
			}
		}
		known[pkg] = append([]string{pkg}, longest...)
		return known[pkg]
	}
	for _, pkg := range tr.names() {
		if c := chain(pkg); len(c) > limit {
			t.Errorf("chain of %d packages, at most %d: %s", len(c), limit, strings.Join(c, " → "))
		}
	}
}

// pure maps each pure package to the external packages that it may import.
var pure = map[string][]string{
	"queue/event":        {"errors", "fmt", "math", "slices", "strings", "strconv", "time", "encoding/binary", "bytes", "cmp", "unicode/utf8", "crypto/sha256", "google.golang.org/protobuf/encoding/protowire"},
	"queue/event/codec":  {"bytes", "errors", "fmt", "math", "time", "google.golang.org/protobuf/encoding/protowire"},
	"queue/state":        {"errors", "fmt", "math", "slices", "strings", "strconv", "time", "encoding/binary", "encoding/hex", "bytes", "cmp", "maps", "sort", "crypto/sha256", "google.golang.org/protobuf/encoding/protowire"},
	"queue/state/roster": {"fmt", "time"},
	"queue/search/words": {"fmt", "net/netip", "slices", "strconv", "strings", "time", "unicode", "unicode/utf8", "golang.org/x/net/idna", "golang.org/x/text/cases", "golang.org/x/text/unicode/norm"},

	"delivery/internal/failover": {"net/netip", "slices", "time"},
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
