package admin

import (
	"encoding/json"
	"fmt"

	"quorumta/admin/api"
	"quorumta/mail"
)

// The types in this file are the allowlist of the mailq socket. Each has those JSON keys of its counterpart in package
// api that every local user may see.

// publicList is the public part of an api.ListResponse.
type publicList struct {
	Messages []publicMessage `json:"messages"`
	Cursor   string          `json:"cursor,omitempty"`
	Stale    []uint16        `json:"stale,omitempty"`
}

// publicMessage is the public part of an api.Message.
type publicMessage struct {
	ID         mail.MessageID    `json:"id"`
	At         api.Time          `json:"at"`
	State      string            `json:"state"`
	From       string            `json:"from"`
	Size       int64             `json:"size"`
	Cause      mail.MessageID    `json:"cause,omitempty"`
	Held       bool              `json:"held,omitempty"`
	HeldBy     string            `json:"held_by,omitempty"`
	HeldReason string            `json:"held_why,omitempty"`
	Restored   bool              `json:"restored,omitempty"`
	Attempts   uint32            `json:"attempts"`
	Recipients []publicRecipient `json:"recipients"`
}

// publicRecipient is the public part of an api.Recipient.
type publicRecipient struct {
	Address         string          `json:"address"`
	State           string          `json:"state"`
	Due             *api.Time       `json:"due,omitempty"`
	Tries           uint32          `json:"tries,omitempty"`
	Error           string          `json:"error,omitempty"`
	Host            string          `json:"host,omitempty"`
	Reply           string          `json:"reply,omitempty"`
	Remark          string          `json:"remark,omitempty"`
	FirstFailed     *api.Time       `json:"first_failed,omitempty"`
	LastFailed      *api.Time       `json:"last_failed,omitempty"`
	Warned          uint32          `json:"warned,omitempty"`
	WaitReason      *api.WaitReason `json:"waits,omitempty"`
	InDoubtAttempts uint32          `json:"doubts,omitempty"`
	HeldBy          string          `json:"held_by,omitempty"`
	HeldReason      string          `json:"held_why,omitempty"`
	ReroutedTo      []string        `json:"rerouted_to,omitempty"`
}

// toPublicList returns the fields of list that are on the allowlist.
func toPublicList(list *api.ListResponse) (*publicList, error) {
	text, err := json.Marshal(list)
	if err != nil {
		return nil, fmt.Errorf("cannot encode the list of messages: %w", err)
	}
	public := &publicList{}
	if err := json.Unmarshal(text, public); err != nil {
		return nil, fmt.Errorf("cannot select the public fields of the messages: %w", err)
	}
	return public, nil
}
