// Package applications wires the API server for applications into a node. Submitted messages go through an
// in-process SMTP session, so the same policy applies to them.
package applications
