package api

import (
	"strings"
)

// Edits says how a node's configuration directory differs from the cluster's configuration.
type Edits struct {
	// Unapplied lists the first of the files that were changed, added or removed only on this node.
	Unapplied []string `json:"unapplied,omitempty"`
	// OutOfDate means that the directory was restored from an older copy, so that applying it would undo changes.
	OutOfDate bool `json:"out_of_date,omitempty"`
	// SavedEdits lists the first of the edited files that a configuration has replaced.
	SavedEdits []string `json:"saved_edits,omitempty"`
	// Ignored explains which files have no effect, one sentence each.
	Ignored []string `json:"ignored,omitempty"`
	// Rejected lists the first of the edits that have failed validation. The node uses their last accepted versions.
	Rejected []RejectedEdit `json:"rejected,omitempty"`
	// StartError is why the node would not start again. StartUnchecked means that files have changed since that check.
	StartError     string `json:"start_error,omitempty"`
	StartUnchecked bool   `json:"start_unchecked,omitempty"`
}

// RejectedEdit is an edit that is not in effect.
type RejectedEdit struct {
	File   string `json:"file"`
	Reason string `json:"reason"`
}

// RepairAdvice tells the administrator of a node that is managed by pushes how to change it while apply is impossible.
const RepairAdvice = "To repair this node while the cluster has no quorum, comment out cluster.managed_by in its file and run quorumta reload"

// maxEdits limits Edits.Unapplied.
const maxEdits = 50

// NewEdits returns Edits of a limited size.
func NewEdits(unapplied, saved, ignored []string) Edits {
	return Edits{Unapplied: unapplied[:min(len(unapplied), maxEdits)], SavedEdits: saved, Ignored: ignored}
}

// Warnings describes the edits and what to do about them.
func (e Edits) Warnings() (lines []string) {
	if e.StartError != "" {
		lines = append(lines, "it WOULD NOT START again: "+e.StartError)
	}
	for _, x := range e.Rejected {
		lines = append(lines, "an edit was rejected, and the node uses the last accepted version of "+x.File+": "+x.Reason)
	}
	advice := "run quorumta apply on this node, or quorumta apply --discard"
	if e.OutOfDate {
		advice = "apply --discard saves them, so that you can repeat them"
		lines = append(lines, "its configuration directory was restored from an older copy and is out of date; to return to the cluster's version, run quorumta apply --discard on this node")
	}
	if len(e.Unapplied) > 0 {
		lines = append(lines, "edits not applied to the cluster: "+strings.Join(e.Unapplied, ", ")+"; "+advice)
	}
	if len(e.SavedEdits) > 0 {
		lines = append(lines, "replaced edits were saved as "+strings.Join(e.SavedEdits, ", ")+"; review and delete them")
	}
	return append(lines, e.Ignored...)
}

// RestartObstacle returns why the named node might not start again, or "". pending means that its check is still running.
func (s *Status) RestartObstacle(node string) (reason string, pending bool) {
	for _, n := range s.Nodes {
		c := n.Configuration
		if n.Name != node || c == nil || n.Draining {
			continue
		}
		if c.StartUnchecked {
			return "it is still checking whether it could start with its changed files", true
		}
		if c.StartError != "" {
			return "it would not start again: " + c.StartError, false
		}
	}
	return "", false
}
