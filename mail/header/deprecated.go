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
