package arch

import (
	"slices"
	"strings"
	"testing"
)

// The sendmail command starts once per message, so it must not initialize large dependencies.
func TestClientIsSmall(t *testing.T) {
	tr := load(t)
	seen := map[string]bool{}
	todo := []string{"cmd/quorumta-client"}
	for len(todo) > 0 {
		pkg := todo[0]
		todo = todo[1:]
		if seen[pkg] {
			continue
		}
		seen[pkg] = true
		todo = append(todo, tr.moduleImports(pkg)...)
		for _, path := range tr.imports(pkg) {
			if strings.HasPrefix(path, module+"/") {
				continue
			}
			first, _, _ := strings.Cut(path, "/")
			thirdParty := strings.Contains(first, ".") && first != "golang.org"
			if thirdParty && !slices.Contains([]string{"go.yaml.in/yaml/v3"}, path) {
				t.Errorf("cmd/quorumta-client depends on %s through %s", path, pkg)
			}
		}
	}
	if len(seen) < 5 {
		t.Errorf("found only %d dependencies, want at least 5", len(seen))
	}
}
