package archtest

import (
	"os"
	"regexp"
	"testing"
)

// TestDocsNameMetrics: the metrics that pages name are in docs/reference.md, which is made from
// what the code makes.
func TestDocsNameMetrics(t *testing.T) {
	reference, err := os.ReadFile("../../../docs/reference.md")
	if err != nil {
		t.Fatal(err)
	}
	metric := regexp.MustCompile(`quorumta_[a-z_]+[a-z]`)
	known := map[string]bool{}
	for _, m := range regexp.MustCompile("(?m)^\\| `(quorumta_\\w+)`").FindAllStringSubmatch(string(reference), -1) {
		known[m[1]] = true
	}
	if len(known) < 90 {
		t.Fatalf("the reference has %d metrics", len(known))
	}
	count := regexp.MustCompile(`_(count|bucket|sum)$`)
	for _, p := range pages(t) {
		for _, lines := range [][]string{p.lines, p.blocks} {
			p.eachOf(lines, metric, func(at string, m []string) {
				if !known[m[0]] && !known[count.ReplaceAllString(m[0], "")] {
					t.Errorf("%s names %s, which no file makes", at, m[0])
				}
			})
		}
	}
}
