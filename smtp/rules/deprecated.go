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
func Judge(ctx context.Context, rules []Rule, f *policy.Facts, l Letter, explain func(Step)) (Judgement, error) {
	return EvaluateContent(ctx, rules, f, l, explain)
}

// Changed is the former name of WithRecipientChanges.
//
// Deprecated: Use [Letter.WithRecipientChanges].
func (l Letter) Changed(removed []mail.Address, added []mail.Recipient) Letter {
	return l.WithRecipientChanges(removed, added)
}

// Led is the former name of WithRedirects.
//
// Deprecated: Use [Letter.WithRedirects].
func (l Letter) Led(effects [][]Said) Letter { return l.WithRedirects(effects) }
