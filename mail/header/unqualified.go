package header

// UnqualifiedMailboxes returns the mailboxes without a domain in an address field such as From or To. Local programs often
// write such addresses.
func UnqualifiedMailboxes(value string) []Mailbox { return scanMailboxes(value, false) }
