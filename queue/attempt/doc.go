// Package attempt tracks whether this process may have sent the final dot in each delivery attempt that it has
// claimed. The log records only claims and outcomes, so a new leader asks the process before it reassigns the
// recipients (PROTOCOL 33). Once the process has responded that no dot was sent, it never sends one. A Table
// is safe for concurrent use.
package attempt
