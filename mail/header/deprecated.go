package header

import "quorumta/mail"

// Bare is the former name of UnqualifiedMailboxes.
//
// Deprecated: Use [UnqualifiedMailboxes].
func Bare(value string) []Mailbox { return UnqualifiedMailboxes(value) }

// Grown is the former name of SizeChange.
//
// Deprecated: Use [SizeChange].
func Grown(edits []mail.HeaderEdit) int64 { return SizeChange(edits) }

// Written is the former name of NormalizeAdded.
//
// Deprecated: Use [NormalizeAdded].
func Written(from, to Header, utf8 bool) (Header, error) { return NormalizeAdded(from, to, utf8) }

// Among is the former name of HasAnyName.
//
// Deprecated: Use [Field.HasAnyName].
func (f Field) Among(names []string) bool { return f.HasAnyName(names) }

// Named is the former name of FormatMailbox.
//
// Deprecated: Use [FormatMailbox].
func Named(name string, a mail.Address) string { return FormatMailbox(name, a) }

// Texts is the former name of ValuesByName.
//
// Deprecated: Use [ValuesByName].
func Texts(header []byte) map[string]string { return ValuesByName(header) }
