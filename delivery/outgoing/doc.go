// Package outgoing finalizes a stored message for delivery: it edits the header, converts the content, and
// signs the result. If no change is configured, the message is sent byte for byte without being parsed.
//
// The order is fixed: apply the edits recorded at acceptance, convert, rewrite addresses, remove and add
// header fields, sign with DKIM, and seal with ARC. Signatures precede the header but depend on the body hash,
// so a signed message is read twice unless it is small enough to buffer.
//
// Rules is safe for concurrent use. An Input or a Prepared belongs to one goroutine.
package outgoing
