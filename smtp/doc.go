// Package smtp is the inbound SMTP server. It accepts connections, evaluates the policy, streams content into
// the queue as it arrives, and replies 250 once the queue has committed the message.
//
// Package wire implements the protocol; a session in this package handles MAIL, RCPT and the content. This
// package chooses the replies about mail: an internal failure is always 4xx, and reply text never reveals
// internal details.
//
// Each connection has one goroutine, which owns its session and transaction. The policy and limits can be
// replaced at any time; a transaction keeps the policy that it started with.
package smtp
