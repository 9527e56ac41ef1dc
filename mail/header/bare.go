package header

// Bare finds the mailboxes in the value of a field such as From or To that have no domain,
// as programs write them on the host that they run on.
func Bare(value string) []Mailbox { return mailboxes(value, false) }
