// Package errutil classifies errors without changing their text. Mark makes an error match a sentinel, and
// WrapDependency attributes it to an external service that a node needs to accept mail.
package errutil
