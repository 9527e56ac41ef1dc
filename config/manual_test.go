package config

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// exampleNames defines the names that examples use without defining them.
const exampleNames = `
lists: {old: [old.example]}
nets:  {private: [10.0.0.0/8], loopback: [127.0.0.0/8]}
`

// yamlBlocks returns the fenced YAML blocks of a page, including those indented inside a list.
func yamlBlocks(page string) (blocks []string) {
	for _, m := range regexp.MustCompile("(?ms)^( *)```ya?ml\n(.*?)^ *```").FindAllStringSubmatch(page, -1) {
		blocks = append(blocks, regexp.MustCompile("(?m)^"+m[1]).ReplaceAllString(m[2], ""))
	}
	return blocks
}

// TestDocumentedExamples loads every YAML example in the README and the manual, merged into a
// complete configuration. The only errors allowed are missing files.
func TestDocumentedExamples(t *testing.T) {
	t.Setenv("MAIL_NAME", "relay.example")
	t.Setenv("MAIL_NETS", "192.0.2.0/24")
	pages, err := filepath.Glob("../docs/*.md")
	if err != nil {
		t.Fatal(err)
	}
	base, missingFile, found := merged(t, example, exampleNames), regexp.MustCompile(`: cannot read `), 0
	for _, path := range append(pages, "../README.md") {
		page, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, block := range yamlBlocks(string(page)) {
			if filepath.Base(path) == "sendmail.md" && strings.HasPrefix(block, "nodes:") {
				continue // client.yaml, which TestDocumentedClientFile loads
			}
			if _, settings, ok := strings.Cut(block, "\nconfig:\n"); ok && strings.HasPrefix(block, "# values.yaml") {
				block = regexp.MustCompile("(?m)^  ").ReplaceAllString(settings, "") // the Helm chart's values
			}
			found++
			for _, f := range loadFaults(t, merged(t, base, block)) {
				if !missingFile.MatchString(f.String()) {
					t.Errorf("%s:\n%s\n%v", filepath.Base(path), block, f)
				}
			}
		}
	}
	if found < 50 {
		t.Errorf("found only %d examples", found)
	}
}

// The README calls one of its examples a complete configuration, so that one must load by itself.
func TestREADMEHasACompleteConfiguration(t *testing.T) {
	page, err := os.ReadFile("../README.md")
	if err != nil {
		t.Fatal(err)
	}
	blocks := yamlBlocks(string(page))
	i := slices.IndexFunc(blocks, func(block string) bool { return strings.HasPrefix(block, "node: ") })
	if i < 0 {
		t.Fatal("no example in the README starts with the key node")
	}
	for _, f := range loadFaults(t, blocks[i]) {
		if !strings.Contains(f.String(), ": cannot read ") {
			t.Error(f)
		}
	}
}
