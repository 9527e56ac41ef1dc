// Package transport defines the interface common to all delivery transports: SMTP, LMTP, Maildir, mbox, pipe and
// HTTP. A Conn sends messages one at a time, from one goroutine, and returns a Result for each, with per-recipient
// replies if the transport has them. The package also provides Discard, the transport that drops messages.
//
// Every transport has a point of no return, after which the message may have been delivered regardless of the
// response: the final dot, the rename of a file, the start of a command. All transports follow three rules, which
// guarantee that every possible duplicate is recorded:
//
//   - Message.BeforeDot is called once per message, just before that point. If it fails, the message is not
//     sent.
//   - Result.DotSent is set if that point may have been passed. Otherwise the message was not delivered.
//   - After that point, a recipient whose outcome is unknown has a final reply with Code 0, and is in doubt. A
//     transport that knows the outcome reports it.
package transport
