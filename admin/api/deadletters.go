package api

import "quorumta/mail"

// The procedures for failed mail.
const (
	ProcDeadLetterList    Procedure[DeadLetterRequest, DeadLetters] = "DeadLetterList"
	ProcDeadLetterDismiss Procedure[DismissRequest, Result]         = "DeadLetterDismiss"
	ProcQueueResendAll    Procedure[ResendAllRequest, Result]       = "QueueResendAll"
)

// MaxDeadLetters is the largest number of dead letters in a list.
const MaxDeadLetters = 10_000

// DeadLetterRequest lists the selected dead letters. A Limit of 0 means MaxDeadLetters.
type DeadLetterRequest struct {
	Selection
	Limit int `json:"limit,omitempty"`
}

// DeadLetters lists the newest of Total dead letters.
type DeadLetters struct {
	Total    int          `json:"total"`
	Messages []DeadLetter `json:"messages"`
}

// DeadLetter is a failed message whose bounce has failed too. It lists the first few of the FailedRecipients
// about whom the sender has not been told.
type DeadLetter struct {
	Message
	FailedRecipients int `json:"failed_recipients"`
	// RetainedUntil is absent while another of its bounces is queued.
	RetainedUntil *Time `json:"kept_until,omitempty"`
}

// MaxListedIDs limits Result.IDs.
const MaxListedIDs = 5000

// Confirmation ties an action on retained mail to the messages that its dry run has found.
type Confirmation struct {
	// ListIDs requests Result.IDs in a dry run.
	ListIDs bool `json:"list_ids,omitempty"`
	// ConfirmedIDs, if set, leaves out all other messages.
	ConfirmedIDs []mail.MessageID `json:"among,omitempty"`
	// MatchPartly adds the partial matches of the query. It requires a dry run or ConfirmedIDs.
	MatchPartly bool `json:"partial,omitempty"`
}

// ExclusionFunc returns a function that reports whether c leaves out a message.
func (c Confirmation) ExclusionFunc() func(mail.MessageID) bool {
	confirmed := map[mail.MessageID]bool{}
	for _, id := range c.ConfirmedIDs {
		confirmed[id] = true
	}
	return func(id mail.MessageID) bool { return len(confirmed) > 0 && !confirmed[id] }
}

// DismissRequest deletes one dead letter or, without ID, the selected ones.
type DismissRequest struct {
	Target
	Confirmation
	All bool `json:"all,omitempty"`
	Operation
}

// The values of ResendAllRequest.Only.
const (
	OnlyFailed      = "failed"
	OnlyDeadLetters = "dead_letters"
)

// ResendAllRequest resends one retained message or, without ID, the selected ones. It skips the recipients that
// have been resent before.
type ResendAllRequest struct {
	Target
	Confirmation
	All bool `json:"all,omitempty"`
	// Only restricts the recipients. If it is empty, they include those that were delivered.
	Only string `json:"only,omitempty"`
	Operation
}
