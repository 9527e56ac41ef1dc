package policy

import (
	"fmt"
	"strings"

	"cel.dev/cel-go/cel"

	"quorumta/internal/policy/diagnose"
)

// Fault is an error in an expression. Line and Column count code points, starting at 1.
type Fault struct {
	Line, Column int
	What         string
}

// Faults lists all errors in an expression.
type Faults []Fault

// Error implements error.
func (f Faults) Error() string {
	lines := make([]string, len(f))
	for i, fault := range f {
		lines[i] = fmt.Sprintf("%d:%d: %s", fault.Line, fault.Column, fault.What)
	}
	return strings.Join(lines, "\n")
}

// faultsOf translates CEL's issues into user-facing errors. Only the first syntax error is reported, because
// the others result from it.
func faultsOf(expr string, issues *cel.Issues) Faults {
	var faults Faults
	for _, e := range issues.Errors() {
		line, column := max(e.Location.Line(), 1), max(e.Location.Column(), 0)
		if strings.HasPrefix(e.Message, "Syntax error: ") || strings.HasPrefix(e.Message, "reserved identifier") {
			return Faults{Fault(diagnose.Syntax(expr, line, column))}
		}
		faults = append(faults, Fault{line, column + 1, diagnose.Types(e.Message)})
	}
	return faults
}

// checkNames reports unknown and unavailable names. It runs before the type checker, which would mention only
// the first component of a dotted name.
func (s scope) checkNames(parsed *cel.Ast, groups []string) (faults Faults) {
	names := diagnose.Names{Env: s.env, Known: s.names, Content: s.content, Groups: groups}
	for _, m := range names.Check(parsed) {
		faults = append(faults, Fault(m))
	}
	return faults
}
