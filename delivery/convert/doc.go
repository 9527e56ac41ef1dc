// Package convert re-encodes a message for a server that cannot accept it unchanged. This applies to 8-bit
// content when the server does not offer 8BITMIME (RFC 6152, section 3), and to lines longer than 998 octets
// (RFC 5321, section 4.5.3.1.6).
//
// Each affected MIME part is encoded as quoted-printable if it is text and as base64 otherwise (RFC 2045,
// section 6). Other parts keep their content, and signed MIME parts (RFC 1847) are never modified.
//
// A message is streamed twice and never held in memory: Inspect builds a Survey of its parts, Survey.Plan chooses
// the change for each part, and Plan.Reader applies the changes. A Survey and a Plan are immutable; a reader
// belongs to one goroutine.
package convert
