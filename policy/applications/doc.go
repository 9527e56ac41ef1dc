// Package applications holds the declared applications of a configuration, and finds the one that a client belongs to.
//
// A Set is immutable and safe for concurrent use. The cost of a lookup does not depend on the number of entries, except
// for those whose networks come from a file or have exceptions.
package applications
