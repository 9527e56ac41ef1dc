package arch

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"unicode"
)

// page is a parsed Markdown page.
type page struct {
	path string // from the module's root
	// lines holds the lines outside code blocks. The others are empty, so index i is always line i+1.
	lines []string
	// blocks holds the lines inside code blocks, at the same indexes.
	blocks []string
	// anchors holds the page's link fragments.
	anchors map[string]bool
}

// pages returns the Markdown files in the root directory, docs and docs/internals.
func pages(t *testing.T) []page {
	t.Helper()
	var paths []string
	for _, pattern := range []string{"../../*.md", "../../docs/*.md", "../../docs/internals/*.md"} {
		found, err := filepath.Glob(pattern)
		if err != nil || len(found) == 0 {
			t.Fatalf("no pages match %s: %v", pattern, err)
		}
		paths = append(paths, found...)
	}
	all := make([]page, 0, len(paths))
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, newPage(strings.TrimPrefix(filepath.ToSlash(path), "../../"), string(text)))
	}
	return all
}

func newPage(path, text string) page {
	p := page{path: path, lines: strings.Split(text, "\n"), anchors: map[string]bool{}}
	p.blocks = make([]string, len(p.lines))
	fenced := false
	for i, line := range p.lines {
		if strings.HasPrefix(strings.TrimSpace(line), "```") {
			fenced = !fenced
			line = ""
		}
		if fenced || strings.HasPrefix(line, "    ") {
			p.blocks[i], line = line, ""
		}
		p.lines[i] = line
		if title := strings.TrimLeft(line, "#"); title != line && strings.HasPrefix(title, " ") {
			p.addAnchor(title)
		}
		for _, m := range htmlAnchor.FindAllStringSubmatch(line, -1) {
			p.anchors[m[1]] = true
		}
	}
	return p
}

var (
	// links matches [text](target), and code matches inline code.
	links = regexp.MustCompile(`\[([^\]]*)\]\(([^)\s]+)\)`)
	code  = regexp.MustCompile("`([^`]+)`")
	// htmlAnchor matches an anchor without a heading.
	htmlAnchor = regexp.MustCompile(`<a id="([^"]+)">`)
)

// addAnchor records the anchor that GitHub generates for a heading.
func (p *page) addAnchor(title string) {
	title = links.ReplaceAllString(strings.TrimSpace(title), "$1")
	slug := strings.Map(func(r rune) rune {
		switch {
		case r == ' ':
			return '-'
		case r == '-' || r == '_' || unicode.IsLetter(r) || unicode.IsNumber(r):
			return unicode.ToLower(r)
		}
		return -1
	}, title)
	name := slug
	for n := 1; p.anchors[name]; n++ {
		name = fmt.Sprintf("%s-%d", slug, n)
	}
	p.anchors[name] = true
}

// each calls f with the position and submatches of every match outside code blocks.
func (p *page) each(pattern *regexp.Regexp, f func(at string, match []string)) {
	p.eachOf(p.lines, pattern, f)
}

func (p *page) eachOf(lines []string, pattern *regexp.Regexp, f func(at string, match []string)) {
	for i, line := range lines {
		for _, m := range pattern.FindAllStringSubmatch(line, -1) {
			f(fmt.Sprintf("%s:%d", p.path, i+1), m)
		}
	}
}
