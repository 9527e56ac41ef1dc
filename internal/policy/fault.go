package policy

import (
	"fmt"
	"strings"

	"cel.dev/cel-go/cel"

	"quorumta/internal/policy/diagnose"
)

// Fault is something wrong in an expression; Line and Column count from 1, in
// code points.
type Fault struct {
	Line, Column int
	What         string
}

// Faults are all that is wrong in an expression.
type Faults []Fault

// Error implements error.
func (f Faults) Error() string {
	lines := make([]string, len(f))
	for i, fault := range f {
		lines[i] = fmt.Sprintf("%d:%d: %s", fault.Line, fault.Column, fault.What)
	}
	return strings.Join(lines, "\n")
}

// faultsOf are the library's findings in our words. Of an expression that does not
// parse the first one counts: the others follow from it.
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

// checkNames finds names that are not known, before the type checker would
// complain about the first part of them only.
func (s scope) checkNames(parsed *cel.Ast, groups []string) (faults Faults) {
	names := diagnose.Names{Env: s.env, Known: s.names, Content: s.content, Groups: groups}
	for _, m := range names.Check(parsed) {
		faults = append(faults, Fault(m))
	}
	return faults
}

// Distance is how many letters are to be changed, added or dropped to make one
// word of the other: what was probably meant by a misspelt name.
func Distance(a, b string) int { return diagnose.Distance(a, b) }
