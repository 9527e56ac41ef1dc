package policy

// diagnostic is an error in an expression. Line and Column count code points, starting at 1.
type diagnostic struct {
	Line, Column int
	Message      string
	// UnknownName is the dotted name that is not defined, if that is the error. HasSuggestion is set if Message proposes
	// another.
	UnknownName   string
	HasSuggestion bool
}
