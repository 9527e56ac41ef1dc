package api

import (
	"strings"
)

// Edits says how a node's configuration directory differs from the cluster's configuration.
type Edits struct {
	// Unapplied lists the first of the files that were changed, added or removed only on this node.
	Unapplied []string `json:"unapplied,omitempty"`
	// SavedEdits lists the first of the edited files that a configuration has replaced.
	SavedEdits []string `json:"saved_edits,omitempty"`
	// Ignored explains which files have no effect, one sentence each.
	Ignored []string `json:"ignored,omitempty"`
}

// maxEdits limits Edits.Unapplied.
const maxEdits = 50

// NewEdits returns Edits of a limited size.
func NewEdits(unapplied, saved, ignored []string) Edits {
	return Edits{unapplied[:min(len(unapplied), maxEdits)], saved, ignored}
}

// Warnings describes the edits and what to do about them.
func (e Edits) Warnings() (lines []string) {
	if len(e.Unapplied) > 0 {
		lines = append(lines, "edits not applied to the cluster: "+strings.Join(e.Unapplied, ", ")+"; run quorumta apply on this node, or quorumta apply --discard")
	}
	if len(e.SavedEdits) > 0 {
		lines = append(lines, "replaced edits were saved as "+strings.Join(e.SavedEdits, ", ")+"; review and delete them")
	}
	return append(lines, e.Ignored...)
}
