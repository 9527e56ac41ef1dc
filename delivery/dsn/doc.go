// Package dsn builds delivery status notifications (DSNs): bounces, delay warnings and success notifications.
// A DSN is a multipart/report message (RFC 6522) with a message/delivery-status part (RFC 3464), and honors
// the sender's DSN parameters (RFC 3461). If an address or the message requires SMTPUTF8, the formats of RFC
// 6533 are used.
//
// A DSN must fit into one event: above a size limit only the original headers are returned, and with very many
// recipients the detail is reduced. Text from remote servers and senders passes through sanitize, so it cannot
// break a line or forge a header field.
//
// Builder and Templates are safe for concurrent use.
package dsn
