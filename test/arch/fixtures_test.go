package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// sharedFixture is a library function that test code may only use through a shared package.
type sharedFixture struct {
	importPath, packageName, function string
	// owner is the directory of the shared package.
	owner string
}

var sharedFixtures = []sharedFixture{
	{importPath: "github.com/emersion/go-smtp", packageName: "smtp", function: "NewServer", owner: "smtp/smtptest"},
	{importPath: "crypto/x509", packageName: "x509", function: "CreateCertificate", owner: "internal/testenv"},
}

// usedIn reports whether a source file refers to the function, under any import name.
func (f sharedFixture) usedIn(t *testing.T, name, text string) bool {
	t.Helper()
	if !strings.Contains(text, f.function) {
		return false
	}
	parsed, err := parser.ParseFile(token.NewFileSet(), name, text, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	i := slices.IndexFunc(parsed.Imports, func(spec *ast.ImportSpec) bool { return spec.Path.Value == strconv.Quote(f.importPath) })
	if i < 0 {
		return false
	}
	importName := f.packageName
	if alias := parsed.Imports[i].Name; alias != nil {
		importName = alias.Name
	}
	for node := range ast.Preorder(parsed) {
		if selector, ok := node.(*ast.SelectorExpr); ok && selector.Sel.Name == f.function {
			if x, ok := selector.X.(*ast.Ident); ok && x.Name == importName {
				return true
			}
		}
	}
	return false
}

// isTestCode reports whether a file is a test, or is below a directory such as test, smtp/smtptest or internal/testenv.
func isTestCode(name string) bool {
	return strings.HasSuffix(name, "_test.go") || strings.Contains(name, "test/") || strings.Contains(name, "/testenv/")
}

func TestFixturesAreShared(t *testing.T) {
	for _, f := range sharedFixtures {
		var users []string
		sources(t, func(name, text string) {
			if isTestCode(name) && f.usedIn(t, name, text) {
				users = append(users, name)
			}
		})
		inOwner := func(name string) bool { return path.Dir(name) == f.owner }
		if !slices.ContainsFunc(users, inOwner) {
			t.Errorf("%s does not call %s.%s: update sharedFixtures", f.owner, f.packageName, f.function)
		}
		for _, name := range users {
			if !inOwner(name) {
				t.Errorf("%s calls %s.%s: use %s instead", name, f.packageName, f.function, f.owner)
			}
		}
	}
}

func TestPrivateFixturesAreFound(t *testing.T) {
	for source, want := range map[string]bool{
		`import "github.com/emersion/go-smtp"; var s = smtp.NewServer(nil)`:          true,
		`import gosmtp "github.com/emersion/go-smtp"; var s = gosmtp.NewServer(nil)`: true,
		`import "github.com/emersion/go-smtp"; var s = httptest.NewServer(nil)`:      false,
		`import "quorumta/smtp"; var s = smtp.NewServer(nil)`:                        false,
	} {
		if got := sharedFixtures[0].usedIn(t, "a_test.go", "package a; "+source); got != want {
			t.Errorf("%s: found = %t, want %t", source, got, want)
		}
	}
}
