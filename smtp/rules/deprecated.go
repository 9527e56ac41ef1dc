package rules

import (
	"context"

	"quorumta/internal/policy"
	"quorumta/mail"
)

// MostDelay is the former name of MaxDelay.
//
// Deprecated: Use [MaxDelay].
const MostDelay = MaxDelay

// Gone is the former name of DiscardedRecipient.
//
// Deprecated: Use [DiscardedRecipient].
type Gone = DiscardedRecipient

// Memory is the former name of GreylistStore.
//
// Deprecated: Use [GreylistStore].
type Memory = GreylistStore

// Treated is the former name of RecipientActions.
//
// Deprecated: Use [RecipientActions].
type Treated = RecipientActions

// Counted is the former name of NormalizeForCounting.
//
// Deprecated: Use [NormalizeForCounting].
func Counted(f *policy.Facts) *policy.Facts { return NormalizeForCounting(f) }

// Judge is the former name of EvaluateContent.
//
// Deprecated: Use [EvaluateContent].
func Judge(ctx context.Context, rules []Rule, f *policy.Facts, m Message, explain func(Step)) (ContentResult, error) {
	return EvaluateContent(ctx, rules, f, m, explain)
}

// Changed is the former name of WithRecipientChanges.
//
// Deprecated: Use [Message.WithRecipientChanges].
func (m Message) Changed(removed []mail.Address, added []mail.Recipient) Message {
	return m.WithRecipientChanges(removed, added)
}

// Led is the former name of WithRedirects.
//
// Deprecated: Use [Message.WithRedirects].
func (m Message) Led(effects [][]EvaluatedEffects) Message { return m.WithRedirects(effects) }

// Letter is the former name of Message.
//
// Deprecated: Use [Message].
type Letter = Message

// Said is the former name of EvaluatedEffects.
//
// Deprecated: Use [EvaluatedEffects].
type Said = EvaluatedEffects

// Judgement is the former name of ContentResult.
//
// Deprecated: Use [ContentResult].
type Judgement = ContentResult

// Note is the former name of LogEntry.
//
// Deprecated: Use [LogEntry].
type Note = LogEntry
