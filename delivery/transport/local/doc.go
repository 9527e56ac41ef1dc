// Package local holds helpers shared by the local transports: formatting messages, resolving mailbox paths and
// sanitizing program output. It has no state.
package local
