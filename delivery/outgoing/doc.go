// Package outgoing finalizes a stored message for delivery: it edits the header, converts the content, and signs the
// result. If no change is configured, the message is sent byte for byte without being parsed.
//
// The order is fixed: apply the edits recorded at acceptance, convert, rewrite addresses, remove and add header
// fields, sign with DKIM, and seal with ARC. Signatures precede the header but depend on the body hash, so a signed
// message is read twice unless it is small enough to buffer.
//
// Conversion re-encodes a message for a server that cannot accept it unchanged. This applies to 8-bit content when
// the server does not offer 8BITMIME (RFC 6152, section 3), and to lines longer than 998 octets (RFC 5321, section
// 4.5.3.1.6). Each affected MIME part is encoded as quoted-printable if it is text and as base64 otherwise (RFC
// 2045, section 6). Other parts keep their content, and signed MIME parts (RFC 1847) are never modified.
//
// A converted message is streamed twice and never held in memory: a scan lists its parts, a plan chooses the change
// for each part, and the plan's reader applies the changes. Scans and plans are immutable; a reader belongs to one
// goroutine.
//
// Rules is safe for concurrent use. An Input or a Prepared belongs to one goroutine.
package outgoing
