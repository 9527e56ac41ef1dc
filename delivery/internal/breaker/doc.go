// Package breaker is the circuit breaker of a configured next hop. It decides whether a rejection is about the
// mail, which then bounces, or shows that the hop refuses this node, in which case the mail waits.
//
// A reply alone cannot always tell. A mailing to a stale list and a hop that has lost its directory both get
// "550 5.1.1". The breaker therefore remembers envelopes that the hop has accepted, called controls, and offers
// them again without DATA. A working hop still accepts them.
//
// An open breaker blocks nothing, because a hop that does not relay still accepts its own domains. Every message
// gets one attempt. The breaker then retries one waiting recipient at a time, and all of them once the hop has
// accepted a message for a domain that it had refused.
//
// The state belongs to one process. A new leader rebuilds it by retrying the recipients for which WasRefused
// is true.
package breaker
