// Package mail defines the basic mail types: addresses, envelopes, replies and message IDs. It uses no
// storage, network or clock.
package mail
