package policy

import (
	"fmt"
	"strings"

	"cel.dev/cel-go/cel"
)

// CompileError is an error in an expression.
type CompileError diagnostic

// CompileErrors lists all errors in an expression.
type CompileErrors []CompileError

// Error implements error.
func (l CompileErrors) Error() string {
	lines := make([]string, len(l))
	for i, compileErr := range l {
		lines[i] = fmt.Sprintf("%d:%d: %s", compileErr.Line, compileErr.Column, compileErr.Message)
	}
	return strings.Join(lines, "\n")
}

// compileErrorsOf translates CEL's issues into user-facing errors. Only the first syntax error is reported, because
// the others result from it.
func compileErrorsOf(expr string, issues *cel.Issues) CompileErrors {
	var errs CompileErrors
	for _, e := range issues.Errors() {
		line := max(e.Location.Line(), 1)
		column := max(e.Location.Column(), 0)
		if strings.HasPrefix(e.Message, "Syntax error: ") || strings.HasPrefix(e.Message, "reserved identifier") {
			return CompileErrors{CompileError(diagnoseSyntax(expr, line, column))}
		}
		errs = append(errs, CompileError{Line: line, Column: column + 1, Message: explainTypeError(e.Message)})
	}
	return errs
}

// checkNames reports unknown and unavailable names. It runs before the type checker, which would mention only
// the first component of a dotted name.
func (s scope) checkNames(parsed *cel.Ast, groups []string) (errs CompileErrors) {
	names := nameScope{
		Env: s.env, AllNames: s.names, ContentNames: s.contentGroups, AllowedGroups: groups,
		OtherScopeNames: s.allScopeNames, OtherScopeContentNames: contentGroups,
	}
	for _, m := range names.Check(parsed) {
		errs = append(errs, CompileError(m))
	}
	return errs
}
