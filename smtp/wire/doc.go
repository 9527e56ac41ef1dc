// Package wire implements the server side of SMTP (RFC 5321) on one connection and passes the parsed commands
// to a session. It supports PIPELINING, CHUNKING, STARTTLS, AUTH, DSN, SIZE, SMTPUTF8 and LIMITS. Sessions use
// go-smtp's types: Session, MailOptions, RcptOptions and SMTPError. This package makes no policy decisions.
// One goroutine serves each connection.
//
// Invariants:
//
//   - Only CRLF ends a line, and only CRLF "." CRLF ends content. Bare CR, bare LF and NUL are rejected
//     everywhere, so that no other server can parse the same bytes as a different message. Conn.AllowBareLF,
//     Conn.TolerateMalformedCommands and Conn.RepairContent repair them instead; a session never sees them.
//   - Replies are flushed just before the connection waits for input, so one write answers a pipelined group.
//   - A connection's memory is bounded whatever the client sends, and small while it is idle.
//   - Every wait has a deadline. A command must arrive within the idle timeout. Content must meet the idle
//     timeout on each read and a minimum rate overall.
package wire
