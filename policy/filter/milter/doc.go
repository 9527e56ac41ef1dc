// Package milter is a client for Sendmail's milter protocol that behaves like Postfix. A milter sees a client,
// its messages and their recipients, and may reject, hold, discard or modify them.
//
// There is one milter connection per client connection if the Mail has a Session, and otherwise one per message.
// The client, the sender and the first recipient are all sent at the first RCPT command, so earlier rejections
// take effect there.
//
// Protocol versions 2 to 6 are supported. A message may be replayed from the start if the connection was lost
// or the envelope has changed. A Filter is safe for concurrent use.
package milter
