package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"testing"
)

func TestOneStepPerStatement(t *testing.T) {
	tr := load(t)
	checked := 0
	for _, pkg := range tr.names() {
		for _, f := range tr.packages[pkg] {
			checked++
			findPackedStatements(f.ast, func(n ast.Node, advice string) {
				t.Errorf("%s: %s", tr.position(n.Pos()), advice)
			})
		}
	}
	if checked == 0 {
		t.Error("no file was checked")
	}
}

func TestPackedStatementsAreFound(t *testing.T) {
	for statement, want := range map[string]bool{
		"a, b = x, y":                  true,
		"a, b := x, y":                 true,
		"if err = f(); err != nil {}":  true,
		"switch f(); x {}":             true,
		"_ = a || b && c":              true,
		"a, b = b, a":                  false,
		"a, b = f()":                   false,
		"if err := f(); err != nil {}": false,
		"for i, j := 0, n; i < j; i, j = i+1, j-1 {}": false,
		"_ = a || (b && c)":                           false,
	} {
		function, err := parser.ParseExpr("func() {" + statement + "}")
		if err != nil {
			t.Fatal(err)
		}
		found := false
		findPackedStatements(function, func(ast.Node, string) { found = true })
		if found != want {
			t.Errorf("%s: reported = %t, want %t", statement, found, want)
		}
	}
}

// findPackedStatements reports the statements that take several steps. Swaps and loop headers may.
func findPackedStatements(root ast.Node, report func(n ast.Node, advice string)) {
	inLoopHeader := map[ast.Stmt]bool{}
	checkHeader := func(init ast.Stmt) {
		assignment, assigns := init.(*ast.AssignStmt)
		if init != nil && (!assigns || assignment.Tok != token.DEFINE) {
			report(init, "a header may only declare variables; move this statement before it")
		}
	}
	for n := range ast.Preorder(root) {
		switch n := n.(type) {
		case *ast.ForStmt:
			inLoopHeader[n.Init] = true
			inLoopHeader[n.Post] = true
		case *ast.IfStmt:
			checkHeader(n.Init)
		case *ast.SwitchStmt:
			checkHeader(n.Init)
		case *ast.AssignStmt:
			if len(n.Rhs) > 1 && !inLoopHeader[n] && !isSwap(n) {
				report(n, "assign each value in a statement of its own")
			}
		case *ast.BinaryExpr:
			if n.Op == token.LOR && (isConjunction(n.X) || isConjunction(n.Y)) {
				report(n, "add parentheses where && meets ||")
			}
		}
	}
}

// isSwap reports whether an assignment exchanges two values.
func isSwap(a *ast.AssignStmt) bool {
	text := types.ExprString
	return len(a.Rhs) == 2 && text(a.Lhs[0]) == text(a.Rhs[1]) && text(a.Lhs[1]) == text(a.Rhs[0])
}

// isConjunction reports whether e is an && expression without parentheses.
func isConjunction(e ast.Expr) bool {
	binary, ok := e.(*ast.BinaryExpr)
	return ok && binary.Op == token.LAND
}
