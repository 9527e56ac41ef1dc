// Package local implements the transports that deliver on this machine: Maildir, Mbox and Pipe.
//
// Mailboxes are written with the permissions of their owner, and commands run as the configured user. The comment of
// each transport gives its point of no return (see package transport).
package local
