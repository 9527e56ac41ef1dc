package arch

import (
	"go/ast"
	"go/token"
	"strings"
	"testing"
	"unicode/utf8"
)

const (
	maxColumns = 160
	// maxColumnsAroundString is how much code a longer line may have besides its strings.
	maxColumnsAroundString = 60
)

// A line may exceed maxColumns only for a struct tag, a comment or a string.
func TestLineLengths(t *testing.T) {
	tr := load(t)
	for _, pkg := range tr.names() {
		for _, f := range tr.packages[pkg] {
			tagged := map[int]bool{}
			code := []byte(f.text) // with NUL in place of strings
			ast.Inspect(f.ast, func(n ast.Node) bool {
				if field, ok := n.(*ast.Field); ok && field.Tag != nil {
					tagged[tr.fset.Position(field.Tag.Pos()).Line] = true
				}
				if literal, ok := n.(*ast.BasicLit); ok && literal.Kind == token.STRING {
					for i := literal.Pos() - f.ast.FileStart; i < literal.End()-f.ast.FileStart; i++ {
						if code[i] != '\n' {
							code[i] = 0
						}
					}
				}
				return true
			})
			lines := strings.Split(f.text, "\n")
			for i, line := range strings.Split(string(code), "\n") {
				line, _, _ = strings.Cut(line, "//")
				line = strings.TrimRight(line, " \t")
				text := lines[i][:len(line)]
				columns := utf8.RuneCountInString(text) + 3*strings.Count(text, "\t")
				logic := strings.ReplaceAll(strings.TrimSpace(line), "\x00", "")
				if columns > maxColumns && len(logic) > maxColumnsAroundString && !tagged[i+1] {
					t.Errorf("%s:%d has %d columns, at most %d", f.path, i+1, columns, maxColumns)
				}
			}
		}
	}
}
