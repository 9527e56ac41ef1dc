package outcome

import (
	"time"

	"quorumta/delivery/site"
	"quorumta/delivery/transport"
	"quorumta/internal/policy/providers"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// Judge is JudgeWith using the built-in rules for an unknown provider.
//
// Deprecated: Use [JudgeWith].
func Judge(recipients []uint32, res transport.Result, err error, cause Cause) []Verdict {
	return JudgeWith(recipients, res, err, cause, func(kind event.ErrorKind, r mail.Reply) providers.Class {
		return providers.Default().Classify(providers.Source{Stage: site.StageOf(kind)}, r)
	})
}

// RestAfterFault is the former name of InternalErrorDelay.
//
// Deprecated: Use [InternalErrorDelay].
const RestAfterFault = InternalErrorDelay

// What is the former name of Result.
//
// Deprecated: Use [Result].
type What = Result

// Late is the former name of HeldTooLong.
//
// Deprecated: Use [HeldTooLong].
func Late(m *state.Message) []Verdict { return HeldTooLong(m) }

// Words is the former name of VerdictNames.
//
// Deprecated: Use [VerdictNames].
func Words() []string { return VerdictNames() }

// Remind is the former name of WarnOverdue.
//
// Deprecated: Use [Rules.WarnOverdue].
func (r Rules) Remind(a *Attempt, recipients []uint32, now time.Time) []EventGroup {
	return r.WarnOverdue(a, recipients, now)
}

// Settle is the former name of Events.
//
// Deprecated: Use [Rules.Events].
func (r Rules) Settle(a *Attempt, claim uint32, verdicts []Verdict, now time.Time) ([]EventGroup, error) {
	return r.Events(a, claim, verdicts, now)
}

// Kept is the former name of IsRetainedJournal.
//
// Deprecated: Use [Verdict.IsRetainedJournal].
func (v *Verdict) Kept() bool { return v.IsRetainedJournal() }

// Word is the former name of Name.
//
// Deprecated: Use [Verdict.Name].
func (v *Verdict) Word() string { return v.Name() }

// Facts is the former name of EventGroup.
//
// Deprecated: Use [EventGroup].
type Facts = EventGroup
