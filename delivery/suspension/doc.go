// Package suspension decides which mail must wait because of an operator's suspension or adaptive throttling.
// Both are stored as shared key-value entries (notes), as are routing overrides. A suspension applies to a
// destination, a sender, a recipient domain or an authenticated user.
//
// Suspended mail is not claimed, uses no retry step and stays due. A List holds a snapshot of these entries,
// and each process has a Watcher that keeps one current. Both are safe for concurrent use.
package suspension
