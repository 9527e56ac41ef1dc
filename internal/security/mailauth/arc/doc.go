// Package arc verifies and extends Authenticated Received Chains (RFC 8617). Each relay that may modify a
// message seals the authentication results that it saw on arrival, so that later receivers can use them even
// though DKIM or SPF now fail.
//
//	ARC-Seal: i=2; a=…; t=…; cv=pass; d=…; s=…; b=…        signs all sets so far
//	ARC-Message-Signature: i=2; a=…; c=…; h=…; bh=…; b=…   signs the message
//	ARC-Authentication-Results: i=2; authserv; arc=pass …  the results
//
// The caller supplies the time and the DNS lookups.
package arc
