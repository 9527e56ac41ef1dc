// Package verify checks addresses while a message is being received, so that unknown recipients are rejected
// and no DSN goes to a forged sender.
//
// Refusal consults only the routers and opens no connection. Hops performs callouts: it runs an SMTP
// transaction with the next hop up to RCPT, and caches the result. Nothing is written to the queue. Both are
// safe for concurrent use.
package verify
