package config

import (
	"strings"

	"quorumta/config/schema"
	"quorumta/config/strict"
	"quorumta/policy"
)

// Expression is the source of a CEL expression in a configuration, and the key path of the value that contains it.
type Expression struct{ Path, Text string }

// Expressions returns all conditions and expressions, including those within templates, in the order of the keys'
// declarations.
func (f *File) Expressions() (all []Expression) {
	schema.Visit(Schema(), f, func(v schema.Value) {
		var sources []string
		switch {
		case strings.TrimSpace(v.Text) == "":
		case v.Key.Form == strict.Expression, v.Key.Name == "headers_add" && !literalHeader.MatchString(v.Text):
			sources = []string{v.Text}
		case v.Key.Form == strict.Template, strings.HasPrefix(v.Path, "routers["): // hosts may be templates too
			sources = policy.TemplateExpressions(v.Text)
		}
		for _, text := range sources {
			all = append(all, Expression{Path: v.Path, Text: text})
		}
	})
	return all
}
