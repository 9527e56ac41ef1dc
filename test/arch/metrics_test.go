package arch

import (
	"os"
	"regexp"
	"testing"
)

// Every metric that a page names is in docs/reference.md, which is generated from the code.
func TestDocsNameMetrics(t *testing.T) {
	reference, err := os.ReadFile("../../docs/reference.md")
	if err != nil {
		t.Fatal(err)
	}
	metric := regexp.MustCompile(`quorumta_[a-z_]+[a-z]`)
	known := map[string]bool{}
	for _, m := range regexp.MustCompile("(?m)^\\| `(quorumta_\\w+)`").FindAllStringSubmatch(string(reference), -1) {
		known[m[1]] = true
	}
	if len(known) < 90 {
		t.Fatalf("the reference lists %d metrics, want at least 90", len(known))
	}
	variables, err := os.ReadFile("../../deploy/ansible/group_vars/all.yaml") // they have the same prefix
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range regexp.MustCompile(`(?m)^(quorumta_\w+):`).FindAllStringSubmatch(string(variables), -1) {
		known[m[1]] = true
	}
	count := regexp.MustCompile(`_(count|bucket|sum)$`)
	for _, p := range pages(t) {
		for _, lines := range [][]string{p.lines, p.blocks} {
			p.eachOf(lines, metric, func(at string, m []string) {
				if !known[m[0]] && !known[count.ReplaceAllString(m[0], "")] {
					t.Errorf("%s names the metric %s, which is not in the reference", at, m[0])
				}
			})
		}
	}
}
