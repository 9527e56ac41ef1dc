package policy

import (
	"fmt"
	"slices"
	"strings"

	"cel.dev/cel-go/common/ast"

	"quorumta/internal/textfile"
)

// configuredRoots lists the identifiers under which declareNames makes the configuration available.
var configuredRoots = []string{"env", "lookups", "lists", "nets", "applications", "hostname", "hostnames", "zone"}

// NonMessageVariableError reports that an expression uses something other than the message.
type NonMessageVariableError struct{ Name string }

// Error implements error.
func (e *NonMessageVariableError) Error() string { return "the expression uses " + e.Name }

// CheckMessageOnly returns nil if expr is a valid MessageCondition whose result depends only on the message, in
// whichever Env it is compiled. The error is a *NonMessageVariableError or a CompileErrors. It does not depend on the
// configuration, so it cannot reveal which names exist.
func CheckMessageOnly(expr string) error {
	env, err := New(Names{})
	if err != nil {
		return err
	}
	expr = string(textfile.NormalizeUnquotedSpaces([]byte(expr)))
	parsed, issues := env.messages.env.Parse(expr)
	if issues.Err() != nil {
		return compileErrorsOf(expr, issues)
	}
	if root := findConfiguredRoot(parsed.NativeRep().Expr()); root != "" {
		return &NonMessageVariableError{fmt.Sprintf("%q", root)}
	}
	checked, err := env.MessageCondition(expr)
	if err != nil {
		return err
	}
	if checked.condition.program.hasLookups {
		return &NonMessageVariableError{"a query to DNS or a policy service"}
	}
	return nil
}

// findConfiguredRoot returns one of configuredRoots that occurs in e, or "". A loop variable of that name counts,
// because another Env might resolve env.NAME to its constant instead of to a field of the variable.
func findConfiguredRoot(e ast.Expr) (root string) {
	ast.PreOrderVisit(e, ast.NewExprVisitor(func(e ast.Expr) {
		if name := strings.TrimPrefix(e.AsIdent(), "."); slices.Contains(configuredRoots, name) {
			root = name
		}
	}))
	return root
}
