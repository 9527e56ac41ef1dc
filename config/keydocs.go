package config

import _ "embed"

// VariablesDoc and FunctionsDoc are the Markdown tables that document the expression language. The tests of package
// policy compare them with the implementation.
var (
	//go:embed variables.md
	VariablesDoc string
	//go:embed functions.md
	FunctionsDoc string
)
