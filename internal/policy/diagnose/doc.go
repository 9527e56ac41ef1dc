// Package diagnose says what is wrong in an expression in the words of who writes it,
// with what to write instead: a parser and a type checker speak of their own matters.
package diagnose

// Mistake is something wrong in an expression; Line and Column count from 1, in code
// points.
type Mistake struct {
	Line, Column int
	What         string
}
