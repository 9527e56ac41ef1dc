// Package logs parses Postfix, Exim and Sendmail logs, which may be rotated and compressed, into one record
// per recipient with its client, sender and outcome.
//
// An MTA logs a message over several lines. The state of each message is kept until the message completes, or
// until too many are incomplete. Visitor callbacks run on the goroutine that calls Read.
package logs
