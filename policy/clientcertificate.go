package policy

import (
	"strings"

	"cel.dev/cel-go/common"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/parser"

	"quorumta/internal/textfile"
)

// ReadsClientCertificate reports whether an expression refers to client.certificate.
func ReadsClientCertificate(text string) (reads bool) {
	if !strings.Contains(text, "certificate") {
		return false
	}
	p, err := parser.NewParser(parser.EnableIdentEscapeSyntax(true), parser.EnableOptionalSyntax(true))
	if err != nil {
		panic(err) // the options are constant
	}
	tree, errs := p.Parse(common.NewTextSource(string(textfile.NormalizeUnquotedSpaces([]byte(text)))))
	if len(errs.GetErrors()) > 0 {
		return false
	}
	ast.PostOrderVisit(tree.Expr(), ast.NewExprVisitor(func(x ast.Expr) { reads = reads || memberOf(x, "client") == "certificate" }))
	return reads
}
