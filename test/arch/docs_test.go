package arch

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

// report fails the test once for each finding.
func report(t *testing.T, findings []string) {
	t.Helper()
	for _, f := range findings {
		t.Error(f)
	}
}

// exists reports whether the module has the named file or directory.
func exists(name string) bool {
	_, err := os.Stat(filepath.Join("../..", filepath.FromSlash(name)))
	return err == nil
}

// TestDocsLinks checks that every link and image refers to an existing file and heading.
func TestDocsLinks(t *testing.T) { report(t, deadLinks(pages(t))) }

func deadLinks(all []page) (findings []string) {
	byPath := map[string]page{}
	for _, p := range all {
		byPath[p.path] = p
	}
	for _, p := range all {
		p.each(links, func(at string, m []string) {
			target, anchor, _ := strings.Cut(m[2], "#")
			if strings.Contains(target, ":") {
				return // external link
			}
			name := p.path
			if target != "" {
				name = path.Join(path.Dir(p.path), target)
			}
			to, isPage := byPath[name]
			switch {
			case !isPage && !exists(name):
				findings = append(findings, fmt.Sprintf("%s: there is no %s", at, name))
			case anchor != "" && !to.anchors[anchor]:
				findings = append(findings, fmt.Sprintf("%s: %s has no heading #%s", at, name, anchor))
			}
		})
	}
	return findings
}

// The documentation pages that comments and messages refer to exist.
func TestDocsNamedInCode(t *testing.T) {
	named := regexp.MustCompile(`\bdocs/[\w/-]+\.md\b`)
	sources(t, func(name, text string) {
		if strings.HasPrefix(name, "test/arch/") {
			return // these tests name nonexistent pages on purpose
		}
		for _, to := range named.FindAllString(text, -1) {
			if !exists(to) {
				t.Errorf("%s refers to %s, which does not exist", name, to)
			}
		}
	})
}

// historyPhrases matches wording that describes the past instead of the present. "No longer than" is allowed.
var historyPhrases = regexp.MustCompile(`(?i)\b(no longer(?: than)?|used to be|previously|formerly|until recently|up to now|as of now|at the time of writing|` +
	`earlier versions?|newest version|has been (?:changed|renamed|replaced)|have been (?:changed|renamed|replaced)|` +
	`we (?:have )?decided|not yet implemented)\b`)

// Pages describe the present. History belongs in commit messages.
func TestDocsDescribeThePresent(t *testing.T) { report(t, findHistoryPhrases(pages(t))) }

func findHistoryPhrases(all []page) (findings []string) {
	for _, p := range all {
		p.each(historyPhrases, func(at string, m []string) {
			if !strings.HasSuffix(strings.ToLower(m[1]), " than") {
				findings = append(findings, fmt.Sprintf("%s: %q describes the past; describe the current behavior", at, m[1]))
			}
		})
	}
	return findings
}

// maxCellChars limits the length of a table cell.
const maxCellChars = 220

// Long text belongs in a list or paragraph, not in a table cell.
func TestDocsCells(t *testing.T) { report(t, longCells(pages(t))) }

func longCells(all []page) (findings []string) {
	for _, p := range all {
		for i, line := range p.lines {
			if !strings.HasPrefix(line, "|") {
				continue
			}
			for cell := range strings.SplitSeq(strings.ReplaceAll(line, `\|`, "/"), "|") {
				if n := utf8.RuneCountInString(strings.TrimSpace(cell)); n > maxCellChars {
					findings = append(findings, fmt.Sprintf("%s:%d: a cell has %d characters, at most %d can be read in a table", p.path, i+1, n, maxCellChars))
				}
			}
		}
	}
	return findings
}

// The page checks find real problems and nothing else.
func TestPageChecksFindProblems(t *testing.T) {
	other := newPage("docs/other.md", "# Two words\n\n## `a.b`: it's 1/2\n\n## Two words\n")
	for text, want := range map[string]int{
		"[a](other.md) [b](other.md#two-words-1) [c](other.md#ab-its-12) [d](https://x.example/#y) [e](../go.mod)": 0,
		"[a](gone.md) [b](other.md#two) [c](#here)":                                                                3,
		"![a](images/ports.svg) ![b](images/gone.png)":                                                             1,
		"```\n[a](gone.md)\n```":                                                                                   0,
		"It takes no longer than a second, where it was put.":                                                      0,
		"| a | " + strings.Repeat("b", maxCellChars) + " |":                                                        0,
		"| a | " + strings.Repeat("b", maxCellChars) + `\| |`:                                                      1,
		"It is no longer so. It used to be slow. An earlier version was.":                                          3,
	} {
		all := []page{newPage("docs/page.md", text), other}
		if findings := slices.Concat(deadLinks(all), findHistoryPhrases(all), longCells(all)); len(findings) != want {
			t.Errorf("%s\nhas %d faults, want %d: %q", text, len(findings), want, findings)
		}
	}
}
