package arch

import (
	"fmt"
	"go/ast"
	"go/doc"
	"go/parser"
	"go/token"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// The code that pages refer to exists: `path/file.go`, `path/file.go: Name`, `path/of/package`, test names,
// and the packages in go commands.
func TestDocsCode(t *testing.T) {
	report(t, deadCode(pages(t), declaredTests(t)))
}

// declaredTests returns the names of all tests, fuzz targets and benchmarks in the module.
func declaredTests(t *testing.T) map[string]bool {
	tests := map[string]bool{}
	declared := regexp.MustCompile(`(?m)^func ((?:Test|Fuzz|Benchmark)\w+)\(`)
	sources(t, func(name, text string) {
		if strings.HasSuffix(name, "_test.go") {
			for _, m := range declared.FindAllStringSubmatch(text, -1) {
				tests[m[1]] = true
			}
		}
	})
	return tests
}

func deadCode(all []page, tests map[string]bool) (findings []string) {
	file := regexp.MustCompile(`^([\w./-]+/[\w.-]+\.go)(?:: (.+))?$`)
	topLevel := "(?:" + strings.Join(slices.Concat(layers...), "|") + ")"
	dirPattern := regexp.MustCompile(`^` + topLevel + `/[\w./-]+$`)
	argument := regexp.MustCompile(`(?:^|\s)\./(` + topLevel + `(?:/[\w-]+)*)(?:\s|/\.\.\.|` + "`" + `|$)`)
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
			case testName.MatchString(text) && !tests[text]:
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

// developerPages lists the pages in which a mixed-case word in a code span is a Go name. In other pages it is
// usually a header field or another program's option.
var developerPages = []string{
	"CONTRIBUTING.md",
	"docs/internals/architecture.md",
	"docs/internals/design.md",
	"docs/internals/extending.md",
	"docs/internals/protocol.md",
	"docs/internals/releasing.md",
	"docs/internals/storage.md",
}

// The code that developer pages refer to without a path exists: `file.go`, package `name`, `funcName`,
// `package.Name` and `Type.Member`.
func TestDocsShortNames(t *testing.T) {
	tr := load(t)
	known := collectSymbols(tr)
	known["RecoverCluster"] = true // a function of hashicorp/raft that the protocol rules forbid
	all := pages(t)
	for _, name := range developerPages {
		i := slices.IndexFunc(all, func(p page) bool { return p.path == name })
		if i < 0 {
			t.Fatalf("there is no page %s", name)
		}
		report(t, deadShortNames(all[i], tr.names(), known))
	}
}

var (
	shortFile    = regexp.MustCompile(`^\w+\.go$`)
	shortPackage = regexp.MustCompile("[Pp]ackage `(\\w+)`")
	goName       = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9]*(?:\.[A-Za-z][A-Za-z0-9]*)?$`)
	mixedCase    = regexp.MustCompile(`[a-z]\.?[A-Z]|[A-Z][a-z]`)
	testName     = regexp.MustCompile(`^(?:Test|Fuzz|Benchmark)[A-Z]\w*$`)
)

// deadShortNames checks the short names on a page. A file must be in one of the packages that its line names, or in
// any package if the line names none.
func deadShortNames(p page, packages []string, known symbols) (findings []string) {
	p.each(shortPackage, func(at string, m []string) {
		if !slices.ContainsFunc(packages, func(dir string) bool { return path.Base(dir) == m[1] }) {
			findings = append(findings, fmt.Sprintf("%s: there is no package %s", at, m[1]))
		}
	})
	for i, line := range p.lines {
		for _, m := range code.FindAllStringSubmatch(line, -1) {
			name := m[1]
			found := true
			switch {
			case shortFile.MatchString(name):
				found = slices.ContainsFunc(packagesInScope(line, packages), func(dir string) bool { return exists(dir + "/" + name) })
			case goName.MatchString(name) && mixedCase.MatchString(name) && !testName.MatchString(name):
				found = known[name]
			}
			if !found {
				findings = append(findings, fmt.Sprintf("%s:%d: there is no %s", p.path, i+1, name))
			}
		}
	}
	return findings
}

// packagesInScope returns the packages that a line names by their path or that of a file, or all if it names none.
func packagesInScope(line string, all []string) []string {
	var named []string
	for _, m := range code.FindAllStringSubmatch(line, -1) {
		dir, _, isFile := strings.Cut(m[1], ".go")
		if isFile {
			dir = path.Dir(dir)
		}
		if slices.Contains(all, dir) {
			named = append(named, dir)
		}
	}
	if len(named) == 0 {
		return all
	}
	return named
}

// declarations returns the names that the named file declares.
func declarations(name string) []string {
	f, err := parser.ParseFile(token.NewFileSet(), filepath.Join("../..", filepath.FromSlash(name)), nil, parser.SkipObjectResolution)
	if err != nil {
		return nil
	}
	return declaredIn(f)
}

// declaredIn returns the names that a file declares. A method appears as Type.Method and, with a pointer
// receiver, also as (*Type).Method.
func declaredIn(f *ast.File) (names []string) {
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
		texts := tr.packageComments(name)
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
	case len(words) < verb+3 || !strings.HasSuffix(strings.TrimSuffix(words[verb], ","), "s"):
		return fmt.Sprintf("its first sentence does not say what it is or does: %q", first)
	case len(first) > maxSynopsisChars:
		return fmt.Sprintf("its first sentence has %d characters, the limit is %d", len(first), maxSynopsisChars)
	}
	return ""
}

// The short name check finds real problems and nothing else.
func TestDocsShortNamesFinds(t *testing.T) {
	tr := load(t)
	known := collectSymbols(tr)
	for text, want := range map[string]int{
		"`node` has `assemble.go`\n`smtp/data.go: x`, `session.go`\n`doc.go`": 0,
		"`node` has `data.go`\n`smtp/data.go: x`, `id.go`\n`no_such.go`":      3,
		"Package `smtp`, package `intake` and package `outlet`":               1,
		"`Accepted.Header` `queue.Queue` `metric.Meter` `localTransport`":     0,
		"`Accepted.Commit` `queue.Stage` `kindsOfTransports`":                 3,
		"`Message.CheckFence` exists, but `Message.Look` does not":            1,
		"`keep.content` `GOMEMLIMIT` `Retry-After` `README.md`":               0,
	} {
		findings := deadShortNames(newPage("docs/page.md", text), tr.names(), known)
		if len(findings) != want {
			t.Errorf("%s\nhas %d problems, want %d: %q", text, len(findings), want, findings)
		}
	}
}

// The code reference checks find real problems and nothing else.
func TestDocsCodeFinds(t *testing.T) {
	for text, want := range map[string]int{
		"`go test ./test/arch`\n```\ngo test ./internal/...\n./quorumta\n```":                                                      0,
		"`go test ./internal/gone`\n```\ngo test ./smtp/gone/... ./queue\n```":                                                     2,
		"`test/arch/named_test.go: deadCode` `test/arch/pages_test.go: (*page).each` `test/arch` `TestDocsCodeFinds` `text/plain`": 0,
		"`test/arch/named_test.go: gone` `test/arch/pages_test.go: page.gone` `test/arch/gone.go` `internal/gone` `TestGone`":      5,
	} {
		findings := deadCode([]page{newPage("docs/page.md", text)}, map[string]bool{"TestDocsCodeFinds": true})
		if len(findings) != want {
			t.Errorf("%s\nhas %d faults, want %d: %q", text, len(findings), want, findings)
		}
	}
	for text, valid := range map[string]bool{
		"Package x keeps rows in memory.":              true,
		"Package x keeps, sorts and finds rows.":       true,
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
