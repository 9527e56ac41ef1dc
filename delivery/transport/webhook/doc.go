// Package webhook delivers mail over HTTP. It sends one POST per recipient, with the unmodified message as a
// message/rfc822 body and metadata in request headers.
//
// The point of no return is the last block of the body, which the fencing check precedes. A 2xx response means
// delivered, and 4xx a permanent failure. All other statuses are retried, as are 408, 425 and 429, and also
// 401 and 407, which concern our configuration and not the message. If no response follows the last block, the
// delivery is in doubt. The Idempotency-Key header is the same in every attempt, so that the server can detect
// duplicates.
//
// A Transport is safe for concurrent use.
package webhook
