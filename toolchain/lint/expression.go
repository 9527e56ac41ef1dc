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
