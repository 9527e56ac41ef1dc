// Package taint marks untrusted input within a string, so that it is never interpreted as syntax.
//
// The result of an expression is often parsed afterward as a list of addresses, a command or a path. The
// administrator's text must keep its meaning there, while untrusted input must remain data. Each special
// character of untrusted input is therefore replaced, one for one, by a marker from a Unicode private use
// plane, which parsers treat as an ordinary letter. All functions are safe for concurrent use.
//
// Optimizer rewrites a CEL expression to propagate the markers, so that untrusted input is marked in its result.
package taint
