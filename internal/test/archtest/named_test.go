package archtest

import (
	"fmt"
	"go/ast"
	"go/doc"
	"go/parser"
	"go/token"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// The code that pages refer to exists: `path/file.go`, `path/file.go: Name`, `path/of/package`, test names,
// and the packages in go commands.
func TestDocsCode(t *testing.T) {
	tests := map[string]bool{}
	declared := regexp.MustCompile(`(?m)^func ((?:Test|Fuzz|Benchmark)\w+)\(`)
	sources(t, func(name, text string) {
		if strings.HasSuffix(name, "_test.go") {
			for _, m := range declared.FindAllStringSubmatch(text, -1) {
				tests[m[1]] = true
			}
		}
	})
	report(t, deadCode(pages(t), tests))
}

func deadCode(all []page, tests map[string]bool) (findings []string) {
	file := regexp.MustCompile(`^([\w./-]+/[\w.-]+\.go)(?:: (.+))?$`)
	dirPattern := regexp.MustCompile(`^(?:bench|cluster|cmd|delivery|deploy|internal|mail|node|queue|smtp)/[\w./-]+$`)
	test := regexp.MustCompile(`^(?:Test|Fuzz|Benchmark)[A-Z]\w*$`)
	argument := regexp.MustCompile(`(?:^|\s)\./((?:bench|cluster|cmd|delivery|internal|mail|node|queue|smtp)(?:/[\w-]+)*)(?:\s|/\.\.\.|` + "`" + `|$)`)
	for _, p := range all {
		for _, lines := range [][]string{p.lines, p.blocks} {
			p.eachOf(lines, argument, func(at string, m []string) {
				if !exists(m[1]) {
					findings = append(findings, fmt.Sprintf("%s: there is no package ./%s", at, m[1]))
				}
			})
		}
		p.each(code, func(at string, m []string) {
			text := m[1]
			ref := file.FindStringSubmatch(text)
			switch {
			case test.MatchString(text) && !tests[text]:
				findings = append(findings, fmt.Sprintf("%s: there is no test %s", at, text))
			case ref != nil && !exists(ref[1]), ref == nil && dirPattern.MatchString(text) && !exists(text):
				findings = append(findings, fmt.Sprintf("%s: there is no %s", at, text))
			case ref != nil && ref[2] != "" && !slices.Contains(declarations(ref[1]), ref[2]):
				findings = append(findings, fmt.Sprintf("%s: %s does not declare %s", at, ref[1], ref[2]))
			}
		})
	}
	return findings
}

// declarations returns the names that a file declares. A method appears as Type.Method and, with a pointer
// receiver, also as (*Type).Method.
func declarations(name string) (names []string) {
	f, err := parser.ParseFile(token.NewFileSet(), filepath.Join("../../..", filepath.FromSlash(name)), nil, parser.SkipObjectResolution)
	if err != nil {
		return nil
	}
	for _, d := range f.Decls {
		switch d := d.(type) {
		case *ast.FuncDecl:
			names = append(names, funcNames(d)...)
		case *ast.GenDecl:
			for _, s := range d.Specs {
				switch s := s.(type) {
				case *ast.TypeSpec:
					names = append(names, s.Name.Name)
				case *ast.ValueSpec:
					for _, v := range s.Names {
						names = append(names, v.Name)
					}
				}
			}
		}
	}
	return names
}

// funcNames returns the ways in which a page may name the function.
func funcNames(d *ast.FuncDecl) []string {
	if d.Recv == nil {
		return []string{d.Name.Name}
	}
	of, pointer := d.Recv.List[0].Type, false
	if star, ok := of.(*ast.StarExpr); ok {
		of, pointer = star.X, true
	}
	if generic, ok := of.(*ast.IndexExpr); ok {
		of = generic.X
	}
	base, ok := of.(*ast.Ident)
	if !ok {
		return nil
	}
	names := []string{base.Name + "." + d.Name.Name}
	if pointer {
		names = append(names, "(*"+base.Name+")."+d.Name.Name)
	}
	return names
}

// The first sentence of a package comment says what the package is or does, and is short enough for a package
// list.
func TestDocsPackages(t *testing.T) {
	tr := load(t)
	for _, name := range tr.names() {
		var texts []string
		for _, f := range tr.packages[name] {
			if f.ast.Doc != nil {
				texts = append(texts, f.ast.Doc.Text())
			}
		}
		if len(texts) != 1 {
			t.Errorf("%s: %d of its files have a comment on the package, want one", name, len(texts))
			continue
		}
		if problem := checkSynopsis(tr.packages[name][0].ast.Name.Name, texts[0]); problem != "" {
			t.Errorf("%s: %s", name, problem)
		}
	}
}

// maxSynopsisChars limits the first sentence of a package comment.
const maxSynopsisChars = 220

// checkSynopsis returns what is wrong with a package comment, or "".
func checkSynopsis(name, text string) string {
	first := new(doc.Package).Synopsis(text)
	begin, verb := "Package "+name+" ", 0
	if name == "main" {
		begin, verb = "Command ", 1 // after the command's name
	}
	rest, ok := strings.CutPrefix(first, begin)
	words := strings.Fields(rest)
	switch {
	case !ok:
		return fmt.Sprintf("its comment does not begin with %q, but with %q", begin, first)
	case len(words) < verb+3 || !strings.HasSuffix(words[verb], "s"):
		return fmt.Sprintf("its first sentence does not say what it is or does: %q", first)
	case len(first) > maxSynopsisChars:
		return fmt.Sprintf("its first sentence has %d characters, the limit is %d", len(first), maxSynopsisChars)
	}
	return ""
}

// The code reference checks find real problems and nothing else.
func TestDocsCodeFinds(t *testing.T) {
	for text, want := range map[string]int{
		"`go test ./internal/test/archtest`\n```\ngo test ./internal/...\n./quorumta\n```":                                                                                0,
		"`go test ./internal/gone`\n```\ngo test ./smtp/gone/... ./queue\n```":                                                                                            2,
		"`internal/test/archtest/named_test.go: deadCode` `internal/test/archtest/pages_test.go: (*page).each` `internal/test/archtest` `TestDocsCodeFinds` `text/plain`": 0,
		"`internal/test/archtest/named_test.go: gone` `internal/test/archtest/pages_test.go: page.gone` `internal/test/archtest/gone.go` `internal/gone` `TestGone`":      5,
	} {
		findings := deadCode([]page{newPage("docs/page.md", text)}, map[string]bool{"TestDocsCodeFinds": true})
		if len(findings) != want {
			t.Errorf("%s\nhas %d faults, want %d: %q", text, len(findings), want, findings)
		}
	}
	for text, valid := range map[string]bool{
		"Package x keeps rows in memory.":              true,
		"Package x are commands about rows.":           false,
		"Package x keeps.":                             false,
		"It keeps rows in memory.":                     false,
		"Package x keeps " + strings.Repeat("a ", 110): false,
	} {
		if problem := checkSynopsis("x", text); (problem == "") != valid {
			t.Errorf("checkSynopsis(%q) = %q, want valid = %t", text, problem, valid)
		}
	}
}
