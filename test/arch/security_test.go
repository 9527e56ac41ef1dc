package arch

import (
	"os"
	"regexp"
	"slices"
	"testing"
)

func TestSecurityAnswersNameTheirTests(t *testing.T) {
	questions := func(page, answer string) (all []string) {
		text, err := os.ReadFile("../../" + page)
		if err != nil {
			t.Fatal(err)
		}
		for _, row := range regexp.MustCompile(`(?m)^\| ([^|]+\?) \| `+answer).FindAllStringSubmatch(string(text), -1) {
			all = append(all, row[1])
		}
		return all
	}
	answered := questions("SECURITY.md", "")
	tested := questions("docs/internals/security-tests.md", "`")
	if len(answered) == 0 || !slices.Equal(answered, tested) {
		t.Errorf("SECURITY.md answers %q, but tests are listed for %q", answered, tested)
	}
}
