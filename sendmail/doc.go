// Package sendmail implements quorumta-client, which local programs invoke as sendmail, mailq, newaliases, rmail,
// runq or exim.
//
// It parses the options of each of these commands and the message on standard input, and sends the message through
// package submit. Mail that no node accepts for a temporary reason is spooled on the local disk and forwarded later.
// Under an address space limit that is too small for Go, savecall.c spools the unparsed call instead.
//
// Most callers check only the exit status, so 0 must mean that the relay has the message. Where Exim, Postfix and
// Sendmail differ, the package chooses the behavior that neither loses nor duplicates mail.
package sendmail
