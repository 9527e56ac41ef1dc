// Package dane authenticates SMTP servers with TLSA records (RFC 7672, RFC 6698 and RFC 7671).
//
// Find looks up a host's records and returns a Policy: None if it has no secure records, Encrypt (TLS without
// authentication) if none of them is usable, and otherwise Authenticate. If Find fails, mail must be deferred
// and never sent as if there were no records (RFC 7672, section 2.1.3). Policy.Verify checks the certificates
// of a connection.
//
// Everything except Find is a pure function. All errors are of type *Error and carry a result type from RFC
// 8460, section 4.3.
package dane
