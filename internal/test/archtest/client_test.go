package archtest

import (
	"slices"
	"strings"
	"testing"
)

// TestClientIsSmall: the sendmail command starts for each message, and what it imports has to
// start with it.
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
		todo = append(todo, tr.ours(pkg)...)
		for _, path := range tr.imports(pkg) {
			first, _, _ := strings.Cut(path, "/")
			foreign := strings.Contains(first, ".") && first != "golang.org"
			if foreign && !slices.Contains([]string{"go.yaml.in/yaml/v3"}, path) {
				t.Errorf("cmd/quorumta-client needs %s, by %s", path, pkg)
			}
		}
	}
	if len(seen) < 5 {
		t.Errorf("it needs %d packages only", len(seen))
	}
}
