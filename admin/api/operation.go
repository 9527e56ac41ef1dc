package api

import "quorumta/mail"

// Target is the part of a request that names one message or, without ID, selects messages.
type Target struct {
	ID mail.MessageID `json:"id,omitempty"`
	Selection
}

// BulkSelection returns the selection, and whether it applies because there is no ID. Every request that embeds a
// Target has this method.
func (t Target) BulkSelection() (Selection, bool) { return t.Selection, t.ID == "" }

// Operation is the part of a request that says who asks for a change, why, and whether it is only to be predicted.
type Operation struct {
	DryRun bool   `json:"dry_run,omitempty"`
	By     string `json:"by"`
	Reason string `json:"why,omitempty"`
}

// IsDryRun returns o.DryRun. Every request that embeds an Operation has this method.
func (o Operation) IsDryRun() bool { return o.DryRun }
