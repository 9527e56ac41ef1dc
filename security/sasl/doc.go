// Package sasl implements the client side of SASL (RFC 4422), independently of how challenges and responses
// are transported.
//
// PLAIN (RFC 4616), LOGIN, XOAUTH2 and OAUTHBEARER (RFC 7628) reveal the secret, so the caller must have
// authenticated the server. SCRAM (RFC 5802, 7677) does not, and makes the server prove that it knows the
// secret. Its -PLUS variants bind the exchange to the TLS session, so that it cannot be relayed. An Exchange
// is used by one goroutine.
package sasl
