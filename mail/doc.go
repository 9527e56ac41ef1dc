// Package mail has the types that all others use: addresses, envelopes, replies
// and message ids. It knows no storage, no network and no clock.
package mail
