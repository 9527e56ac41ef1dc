// Package milter speaks Sendmail's protocol for mail filters, as Postfix does: a milter is
// told of a client, its messages and their recipients, and may refuse, hold, discard and
// change them.
//
// A milter has a connection for each client's, if the Mail has a Visit, and else one for each
// message. It is told of the client, the sender and the first recipient at once, when RCPT
// comes: what it refuses before is refused then.
//
// All milters of libmilter's versions 2 to 6 are understood. A message may be shown to one
// again from its beginning: where its connection was lost, or what it was told has changed.
package milter
