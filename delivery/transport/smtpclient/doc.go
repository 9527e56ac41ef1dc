// Package smtpclient is an SMTP and LMTP client (RFC 5321). A Conn sends messages to one server in sequence, and
// pipelines MAIL, RCPT and DATA if the server allows it (RFC 2920). One goroutine at a time may use it.
//
// Large messages use BDAT if the server offers CHUNKING (RFC 3030). Before using BDAT on a reused connection, the
// client repeats EHLO to confirm that replies are in sync.
//
// The package does not choose hosts, retry or interpret replies: they are values in a transport.Result. A
// *transport.Error means that the connection is unusable, and gives the phase and the reply, if any.
//
// Whatever the server does:
//
//   - The final dot, or BDAT 0 LAST, is written only after BeforeDot has succeeded and all content is sent or
//     buffered for the same write. Unless Result.DotSent is set, the server cannot have the message.
//   - Only CRLF line endings are written.
//   - Replies are limited in line length, number of lines and time.
//
// LMTPServer is the transport for a local server, such as Dovecot or Cyrus, on a Unix socket (RFC 2033). LMTP over
// TCP is handled like SMTP, through routers with hosts.
package smtpclient
