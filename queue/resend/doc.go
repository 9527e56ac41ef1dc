// Package resend decides who gets a resent message. It is pure.
//
// A Family is a message together with everything that it was resent from or as. It knows what last happened to each
// address, so that a resend respects the removals, corrections and deliveries in all of these messages. A Selection
// names recipients, and its Plans describe the copies that reach them.
package resend
