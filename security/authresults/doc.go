// Package authresults performs sender authentication for inbound mail: SPF (RFC 7208), DKIM (RFC 6376), DMARC
// (RFC 9989) and ARC (RFC 8617).
//
// Each message is evaluated once. SPF needs only the envelope and can run before the content arrives.
// Checker.CheckMessage streams the content once and evaluates the rest. The results become policy variables and an
// Authentication-Results header field (RFC 8601).
//
// The sender controls which names are looked up, so the number of signatures, the number of names and the time
// per message are limited. A DNS failure yields "temperror", never a pass or a fail. A Checker is safe for
// concurrent use.
package authresults
