package lint

import (
	"slices"

	"quorumta/policy"
)

// analyze describes an expression. The empty expression is "true".
func (c *settingChecker) analyze(source string) *policy.Analysis { return c.analyzer.Analyze(source) }

// allSatisfy reports whether f is true for all items.
func allSatisfy[T any](items []T, f func(T) bool) bool {
	return !slices.ContainsFunc(items, func(item T) bool { return !f(item) })
}

// isASCII reports whether a domain is written as the node sees it.
func isASCII(text string) bool {
	return !slices.ContainsFunc([]byte(text), func(b byte) bool { return b >= 0x80 })
}
