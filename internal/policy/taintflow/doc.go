// Package taintflow rewrites CEL expressions to propagate taint markers, so that untrusted input is marked in
// their results (see package taint). It has no mutable state.
package taintflow
