package arch

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// sources calls f for each Go file of the module, tests included.
func sources(t *testing.T, f func(name, text string)) {
	t.Helper()
	err := filepath.WalkDir("../..", func(path string, d fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") {
			return err
		}
		text, err := os.ReadFile(path)
		f(strings.TrimPrefix(filepath.ToSlash(path), "../../"), string(text))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

var (
	// citation matches a citation such as "PROTOCOL 14 to 16, 25", even across comment lines.
	citation = regexp.MustCompile(`PROTOCOL(?:\s|//)+(\d+(?:(?:,| to| and)(?:\s|//)+\d+)*)`)
	numbers  = regexp.MustCompile(`(to(?:\s|//)+)?(\d+)`)
)

// citedRules returns the numbers of the rules that text cites.
func citedRules(text string) (rules []int) {
	for _, m := range citation.FindAllStringSubmatch(text, -1) {
		for _, n := range numbers.FindAllStringSubmatch(m[1], -1) {
			to, _ := strconv.Atoi(n[2])
			from := to
			if n[1] != "" {
				from = rules[len(rules)-1] + 1
			}
			for rule := from; rule <= to; rule++ {
				rules = append(rules, rule)
			}
		}
	}
	return rules
}

// Every rule that the code cites is in docs/internals/protocol.md, and every rule there is cited or names a
// source file.
func TestProtocol(t *testing.T) {
	text, err := os.ReadFile("../../docs/internals/protocol.md")
	if err != nil {
		t.Fatal(err)
	}
	heading := regexp.MustCompile(`(?m)^### (\d+)\. `)
	rules := map[int]string{} // the text of each rule
	for _, at := range heading.FindAllSubmatchIndex(text, -1) {
		n, _ := strconv.Atoi(string(text[at[2]:at[3]]))
		if _, ok := rules[n]; ok {
			t.Errorf("docs/internals/protocol.md: two rules have the number %d", n)
		}
		output := string(text[at[1]:])
		if next := heading.FindStringIndex(output); next != nil {
			output = output[:next[0]]
		}
		rules[n] = output
	}
	// The rules are grouped by subject, so their numbers are not in order, but none is skipped.
	for n := 1; n <= len(rules); n++ {
		if _, ok := rules[n]; !ok {
			t.Errorf("docs/internals/protocol.md: there is no rule %d", n)
		}
	}
	known := map[int]bool{}
	sources(t, func(name, text string) {
		if strings.HasPrefix(name, "test/arch/") {
			return
		}
		for _, n := range citedRules(text) {
			known[n] = true
			if _, ok := rules[n]; !ok {
				t.Errorf("%s cites PROTOCOL %d, which docs/internals/protocol.md does not have", name, n)
			}
		}
	})
	if len(known) == 0 {
		t.Error("no file cites a rule")
	}
	for n, output := range rules {
		if !known[n] && !strings.Contains(output, ".go") {
			t.Errorf("docs/internals/protocol.md: rule %d is never cited and names no file", n)
		}
	}
}

// citedRules recognizes every form of citation.
func TestCitationsAreParsed(t *testing.T) {
	got := citedRules("(PROTOCOL 14 to 16, 25,\n// 32) and (PROTOCOL\n// 7), EX_PROTOCOL\", \"5.0\" PROTOCOL 2 and 3: four")
	want := []int{14, 15, 16, 25, 32, 7, 2, 3}
	if len(got) != len(want) {
		t.Fatalf("found %v, want %v", got, want)
	}
	for i := range want {
		if got[i] != want[i] {
			t.Errorf("found %v, want %v", got, want)
			break
		}
	}
}
