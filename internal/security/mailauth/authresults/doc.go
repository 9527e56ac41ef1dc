// Package authresults says who vouches for a message that comes in. The sender's
// domain does for the host (SPF, RFC 7208), others by their signatures (DKIM,
// RFC 6376), the author's by either (DMARC, RFC 9989), and relays on the way for
// what they have found (ARC, RFC 8617).
//
// A message is judged once. SPF needs the envelope alone, and can be asked
// before the content is here; Message reads the content once, as a stream, and
// judges the rest. What comes of it are facts for rules, and one field for
// those who read the message later (RFC 8601).
//
// Whoever writes a message chooses which names are asked for. So there is a
// most of signatures, names and time for each message, and what the DNS does not
// tell is "temperror": never a pass, and never a failure either.
package authresults
