package outcome

import (
	"cmp"
	"context"
	"io"
	"time"

	"quorumta/delivery/dsn"
	"quorumta/delivery/retry"
	"quorumta/delivery/transport"
	"quorumta/internal/timeutil"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/providers"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

const (
	// InternalErrorDelay is the retry delay after an internal error.
	InternalErrorDelay = time.Minute
	// DefaultRepeatDelay is the same as Postfix's minimal_backoff_time.
	DefaultRepeatDelay = 5 * time.Minute
)

// Rules holds the configuration that determines what follows a verdict.
type Rules struct {
	Retry    *retry.Rules
	Warnings retry.Warnings
	DSN      *dsn.Builder
	Freeze   FreezeRules
	// RepeatDelay is the least time before an unanswered final dot is repeated, or 0 for DefaultRepeatDelay.
	RepeatDelay time.Duration
	// OnResult, unless nil, is called once per recipient when a host has accepted or rejected it. It feeds the
	// per-sender failure rates.
	OnResult func(ctx context.Context, f *policy.Input, failed bool)
}

// Attempt describes a delivery attempt, or the handling of recipients that were not attempted, with the
// details that events record.
type Attempt struct {
	Message *state.Message
	// By and Term identify the process and the Raft term of the attempt.
	By   event.Process
	Term uint64
	// Router and Transport are "" if routing found none.
	Router, Transport string
	// Handling holds the routers' settings, which are the same for all recipients.
	Handling mail.Handling
	// Peer is the last host tried. If the connection failed, only its name and address are set.
	transport.Peer
	// MX is set if the host was found through MX records.
	MX bool
	// DKIM is the value for event.Delivered.DKIM.
	DKIM string
	// Duration is the duration of the attempt.
	Duration time.Duration
	// Pause is how long Returned recipients wait before they are due again.
	Pause time.Duration
	// EarliestRetry, unless zero, is the end of the wait that an earlier doubt has caused.
	EarliestRetry time.Time
	// FailingSince returns when the host, message or address that a class of error refers to first failed, for any
	// message, or the zero time if unknown. It may be nil.
	FailingSince func(retry.Class, uint32) time.Time
	// OpenContent opens the message's content, for inclusion in a DSN.
	OpenContent func() (io.ReadCloser, error)
}

// Envelope returns the envelope to use for delivery and for DSNs. If a router set an address for bounces, that
// becomes the sender, and the original RET and ENVID are dropped (RFC 3461, section 5.2.7.1).
func (a *Attempt) Envelope() *mail.Envelope { return a.envelope(a.Handling) }

// handlingOf returns the router settings for recipient n: those of the attempt or, if it has none, those
// inherited through expansion.
func (a *Attempt) handlingOf(n uint32) mail.Handling {
	if a.Handling.IsZero() {
		return a.Message.Handling(n)
	}
	return a.Handling
}

// envelope returns the message's envelope with the reverse-path that handling selects. It returns the
// original, not a copy, if that is unchanged.
func (a *Attempt) envelope(handling mail.Handling) *mail.Envelope {
	e := &a.Message.Accepted.Envelope
	path := handling.ReturnPath(e.From)
	if path == e.From {
		return e
	}
	own := *e
	own.From = path
	own.Return = mail.ReturnUnset
	own.EnvID = ""
	return &own
}

// Schedule applies the retry rules to the verdicts, in place. It returns the earliest due time, or the zero
// time if nothing will be retried.
func (r Rules) Schedule(a *Attempt, verdicts []Verdict, now time.Time) (first time.Time) {
	for i := range verdicts {
		v := &verdicts[i]
		r.schedule(a, v, now)
		a.keepJournal(v, now)
		if !v.Due.IsZero() && !v.Expired {
			v.Due = timeutil.Later(v.Due, r.EarliestRetry(a, v, now))
		}
		if !v.Due.IsZero() && (first.IsZero() || v.Due.Before(first)) {
			first = v.Due
		}
	}
	return first
}

// schedule sets the due time, expiry and warning count of a returned, deferred or in-doubt verdict.
func (r Rules) schedule(a *Attempt, v *Verdict, now time.Time) {
	switch v.Outcome {
	case Returned:
		v.Due = now.Add(a.Pause)
		if v.Kind == event.ErrorInternal {
			v.Due = now.Add(max(a.Pause, InternalErrorDelay))
		}
	case Deferred, InDoubt:
		e := a.RetryError(v, now)
		plan := r.Retry.Plan(e)
		v.Rule = plan.Rule
		v.Due = plan.Due
		v.Expired = plan.Expired
		v.PastCutoff = plan.PastCutoff
		v.NextHostRetry = plan.Due
		// An expired recipient needs no schedule, but a host that is past its cutoff is still probed.
		if v.Expired {
			if v.PastCutoff {
				v.NextHostRetry = r.Retry.NextProbeTime(e)
			}
			return
		}
		v.ExpiresAt = plan.Until
		if delay, early := r.earlyRetryDelay(v, &a.Message.Recipients[v.Recipient]); early {
			v.Due = timeutil.Earlier(v.Due, now.Add(delay))
		}
		if !v.WaitUntil.IsZero() {
			v.Due = v.WaitUntil
			if v.Due.After(v.ExpiresAt) {
				v.Due = v.ExpiresAt
			}
		}
		a.countWarnings(v, r.warnings(plan), now)
		a.applyDeliverBy(v, now)
	}
}

// earlyRetryDelay returns the delay before a recipient is retried ahead of its retry rule, or false if it is not. The
// delay doubles with each deferral, so that a host that keeps deferring is soon tried only as often as the rule says.
func (r Rules) earlyRetryDelay(v *Verdict, stored *state.Recipient) (time.Duration, bool) {
	first := cmp.Or(r.RepeatDelay, DefaultRepeatDelay)
	switch {
	case v.IsUnanswered():
	case v.RetrySoon, v.Outcome == InDoubt && stored.InDoubtCount == 0:
		first = time.Second
	case !v.RetryElsewhere:
		return 0, false
	}
	return timeutil.Backoff{Min: first, Max: time.Second << 20}.Delay(int(stored.Tries)), true
}

// EarliestRetry returns the time before which the recipient of v must not be transmitted again, whatever the retry rules
// say. A recipient is not transmitted after a DELIVERBY deadline in return mode, so its bounce need not wait.
func (r Rules) EarliestRetry(a *Attempt, v *Verdict, now time.Time) time.Time {
	if !v.IsUnanswered() {
		return a.EarliestRetry
	}
	end := now.Add(cmp.Or(r.RepeatDelay, DefaultRepeatDelay))
	if by := a.Message.Accepted.Envelope.DeliverBy; by.Return {
		return timeutil.Earlier(by.At, end)
	}
	return end
}

// warnings returns the delay warning schedule of p, or the default.
func (r Rules) warnings(p retry.Plan) retry.Warnings {
	if p.Warnings != nil {
		return p.Warnings
	}
	return r.Warnings
}

// RetryError converts a verdict to the input of the retry rules. Hosts, messages and addresses have separate retry
// clocks, so the clock restarts when the class of error changes.
func (a *Attempt) RetryError(v *Verdict, now time.Time) retry.Error {
	rcpt := &a.Message.Recipients[v.Recipient]
	e := retry.Error{
		Recipient: rcpt.Address, Sender: a.Message.Accepted.Envelope.From,
		Kind: v.Kind, Reply: v.Reply, MX: a.MX, MailboxFull: v.Class.Meaning == providers.MailboxFull, MailboxUnreadFor: v.MailboxUnreadFor,
		FirstFailed: rcpt.FirstFailed, Now: now,
	}
	class := retry.ClassOf(v.Kind)
	if v.Outcome == InDoubt {
		class = retry.Message // the host may still accept other messages
	}
	if retry.ClassOf(rcpt.Error) == class {
		e.Since = rcpt.FirstFailed
	}
	if a.FailingSince != nil && (class != retry.Address || v.ConcernsAddress()) {
		if since := a.FailingSince(class, v.Recipient); !since.IsZero() && (e.Since.IsZero() || since.Before(e.Since)) {
			e.Since = since
		}
	}
	return e
}
