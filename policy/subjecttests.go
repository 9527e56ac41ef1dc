package policy

import (
	"regexp/syntax"
	"slices"
	"strings"
	"unicode"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"

	"quorumta/policy/taint"
)

// header["Subject"] holds the field as it was sent, so that it can be copied to another header. Its tests are rewritten
// instead, because clients encode a whole subject as soon as it has one character outside ASCII.

// stringTests are the functions that compare or search text.
var stringTests = []string{
	operators.Equals, operators.NotEquals, operators.In, "startsWith", "endsWith", "contains", "matches", "indexOf", "lastIndexOf",
}

// decodeTestedSubjects makes the string tests in a checked expression see the decoded Subject header, unless they are
// about its encoding.
func decodeTestedSubjects(ctx *cel.OptimizerContext, root ast.Expr) {
	var subjects []ast.Expr
	ast.PostOrderVisit(root, ast.NewExprVisitor(func(e ast.Expr) {
		call := e.AsCall()
		if !slices.Contains(stringTests, call.FunctionName()) {
			return
		}
		operands := call.Args()
		if call.IsMemberFunction() {
			operands = append([]ast.Expr{call.Target()}, operands...)
		}
		for i, operand := range operands[:2] {
			if subject := findSubjectHeader(operand); subject != nil && !testsEncoding(call.FunctionName(), operands[1-i], root) {
				subjects = append(subjects, subject)
			}
		}
	}))
	for _, subject := range subjects {
		taint.WrapInCall(ctx, subjectFunction, subject)
	}
}

// findSubjectHeader returns the Subject header whose text e yields, or nil.
func findSubjectHeader(e ast.Expr) ast.Expr {
	call := e.AsCall()
	name := memberOf(e, "header")
	switch {
	case call.IsMemberFunction() && slices.Contains(textTransforms, call.FunctionName()):
		return findSubjectHeader(call.Target())
	case call.FunctionName() == operators.Index && call.Args()[0].AsIdent() == "header":
		name, _ = stringLiteral(call.Args()[1])
	}
	if !strings.EqualFold(name, "subject") {
		return nil
	}
	return e
}

// testsEncoding reports whether a function needs the encoded subject to compare it with other. That is so if other is
// another header or a table, whose encoding is unknown, or has a literal about encodings. If other has no literal, it may
// be the variable of a macro, so those of the whole expression count.
func testsEncoding(function string, other, root ast.Expr) bool {
	isEncoded := false
	ast.PostOrderVisit(other, ast.NewExprVisitor(func(e ast.Expr) {
		name := e.AsIdent()
		isEncoded = isEncoded || name == "header" || name == "message.subject" || strings.HasPrefix(name, "lookups.")
	}))
	literals := stringLiterals(other)
	if len(literals) == 0 {
		literals = stringLiterals(root)
	}
	return isEncoded || slices.ContainsFunc(literals, func(text string) bool {
		return strings.Contains(text, "=?") || (function == "matches" && matchesEncoding(text))
	})
}

// stringLiterals returns the strings in an expression.
func stringLiterals(root ast.Expr) (all []string) {
	ast.PostOrderVisit(root, ast.NewExprVisitor(func(e ast.Expr) {
		if text, ok := e.AsLiteral().(types.String); ok {
			all = append(all, string(text))
		}
	}))
	return all
}

// matchesEncoding reports whether a regular expression looks for an encoded word, or for bytes that should have been
// encoded, as [^\x00-\x7f] does.
func matchesEncoding(pattern string) bool {
	var visit func(re *syntax.Regexp) bool
	visit = func(re *syntax.Regexp) bool {
		switch re.Op {
		case syntax.OpLiteral:
			return strings.Contains(string(re.Rune), "=?")
		case syntax.OpCharClass:
			return isUnprintableClass(re.Rune)
		}
		return slices.ContainsFunc(re.Sub, visit)
	}
	re, err := syntax.Parse(pattern, syntax.Perl)
	return err == nil && visit(re)
}

// isUnprintableClass reports whether a character class, given as pairs of limits, has control characters but no
// printable ASCII.
func isUnprintableClass(ranges []rune) (hasControls bool) {
	for limits := range slices.Chunk(ranges, 2) {
		if limits[0] <= '~' && limits[1] >= ' ' {
			return false
		}
		hasControls = hasControls || unicode.IsControl(limits[0])
	}
	return hasControls
}
