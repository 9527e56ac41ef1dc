// Package sendmail parses the input of the sendmail command: its options, under each of its names, and the
// message on standard input.
//
// Most callers check only the exit status, so 0 must mean that the relay has the message. Where isExim, Postfix
// and Sendmail differ, the package chooses the behavior that neither loses nor duplicates mail.
package sendmail
