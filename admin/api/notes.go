package api

import (
	"slices"
	"strings"

	"quorumta/queue/summary"
)

// This file words what the state of a recipient or a search result leaves out, for the commands and the web UI.

// Note returns what State leaves out about the recipient, or "".
func (r *RecipientState) Note() string {
	return joinNotes(
		noteIf(r.ReplacedBy != "", "replaced by "+r.ReplacedBy), r.Reason, noteIf(r.Caught, "mailbox of the sandbox"),
		doubtNote(r.MayBeDelivered || r.State == summary.InDoubt, r.MayBeDuplicate, r.Doubt), r.Remark,
		noteIf(r.Resent != "", "resent: "+string(r.Resent)), noteIf(r.Copy, "blind copy"),
	)
}

// Note returns what State leaves out about the message, apart from Reason and Remark, or "".
func (f *Found) Note() string {
	return joinNotes(
		doubtNote(f.MayBeDelivered, f.MayBeDuplicate, f.Doubt),
		noteIf(f.Edited, "recipients edited"), noteIf(f.Resent, "resent"), noteIf(f.Dismissed, "dismissed"),
	)
}

// Explanation returns the relay's own words on the outcome, which are no part of Reply, or "".
func (f *Found) Explanation() string { return joinNotes(f.Reason, f.Remark) }

// doubtNote says what may have happened in an attempt without a known outcome, and why.
func doubtNote(mayBeDelivered, mayBeDuplicate bool, cause summary.Doubt) string {
	note := joinNotes(noteIf(mayBeDelivered, "may have been delivered"), noteIf(mayBeDuplicate, "possible duplicate"))
	if cause == "" {
		return note
	}
	return strings.TrimSpace(note + " because " + cause.Describe())
}

// noteIf returns text if it applies, and otherwise "".
func noteIf(applies bool, text string) string {
	if !applies {
		return ""
	}
	return text
}

// joinNotes joins the notes that are not empty.
func joinNotes(notes ...string) string {
	return strings.Join(slices.DeleteFunc(notes, func(note string) bool { return note == "" }), ", ")
}
