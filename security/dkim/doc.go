// Package dkim creates and verifies DKIM signatures (RFC 6376, with the algorithms of RFC 8301 and RFC 8463) and
// Authenticated Received Chains (ARC, RFC 8617).
//
// The caller supplies the header, the body hash, the time and any DNS records or lookups. One pass over the body
// (BodyHasher) serves any number of signatures. RSA signing keys must have at least 1024 bits.
//
// With ARC, each relay that may modify a message seals the authentication results that it saw on arrival, so that
// later receivers can use them even though DKIM or SPF fail by then:
//
//	ARC-Seal: i=2; a=…; t=…; cv=pass; d=…; s=…; b=…        signs all sets so far
//	ARC-Message-Signature: i=2; a=…; c=…; h=…; bh=…; b=…   signs the message
//	ARC-Authentication-Results: i=2; authserv; arc=pass …  the results
//
// Only KeyFileCache reads files. It loads keys and secrets from files that other users cannot read, and reloads them
// when they change.
package dkim
