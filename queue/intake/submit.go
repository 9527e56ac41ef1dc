package intake

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.opentelemetry.io/otel/trace"

	"quorumta/internal/timeutil"
	"quorumta/mail"
	"quorumta/queue/batch"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// abandonTimeout is how long a submitter tries to commit Abandoned before it reports an unknown outcome.
const abandonTimeout = 3 * time.Second

// Submission is the envelope and metadata of a new message.
type Submission struct {
	Envelope mail.Envelope
	Client   event.Client
	HeaderID string
	Subject  string
	Trace    event.Trace
	Rules    []string
	// Cause is the message that a DSN is about, and otherwise "".
	Cause mail.MessageID
	// ReleaseAt is the time of the first attempt; zero means immediately.
	ReleaseAt time.Time
	// Header lists edits at offsets in the written content.
	Header []mail.HeaderEdit
	// FieldsAboveReceived holds complete fields to insert before our Received header.
	FieldsAboveReceived string
	// PolicyActions are the per-recipient policy actions, by envelope index. Empty ones are not stored.
	PolicyActions []event.PolicyAction
	// Application identifies the API client.
	Application event.Application
	// Journal is the message's journal report, or nil.
	Journal *Journal
	// Resent identifies the original of a resent message.
	Resent event.ResendOrigin
	// Inputs are the policy variables.
	Inputs string
	// AssignedApplication is the application that a rule named or that a resent message inherits.
	AssignedApplication mail.Application
	// OwnClient is event.Accepted.OwnClient.
	OwnClient bool
	// Omitted and MoreOmitted are as in event.Accepted.
	Omitted     []event.OmittedRecipient
	MoreOmitted uint32
	// Sandbox restricts who may receive the message.
	Sandbox event.Sandbox
}

// buildAccepted returns the Accepted event for the upload. Without a release time, the message is due at the
// entry's timestamp.
func (u *Upload) buildAccepted(s Submission) *event.Accepted {
	p := u.placement
	a := &event.Accepted{
		ID:        p.id,
		Submitter: p.submitter,
		Client:    s.Client,
		Envelope:  s.Envelope,
		HeaderID:  s.HeaderID,
		Subject:   s.Subject,
		Size:      p.size,
		Digest:    p.digest.Sum(),
		Parts:     p.partCount,
		Trace:     s.Trace,
		Rules:     s.Rules,
		Cause:     s.Cause,
		Header:    storedHeaderEdits(p.prefixBytes, s),
	}
	a.PolicyActions = s.PolicyActions
	a.Application = s.Application
	a.Resent = s.Resent
	a.AssignedApplication = s.AssignedApplication
	a.OwnClient = s.OwnClient
	a.Omitted = s.Omitted
	a.MoreOmitted = s.MoreOmitted
	a.Sandbox = s.Sandbox
	a.Inputs = s.Inputs
	if keeps := u.intake.o.RetainsContent; keeps != nil {
		a.RetainContent = keeps()
	}
	a.SetTraceState(trace.SpanContextFromContext(u.ctx).TraceState().String())
	if u.fingerprint != nil {
		a.DedupKey = u.fingerprint.Key()
		a.Application.Budgeted = a.Application.Name != ""
	}
	if !s.ReleaseAt.IsZero() {
		a.Due = s.ReleaseAt.UTC().Truncate(time.Millisecond)
	}
	if p.partCount == 0 {
		a.Content = p.pendingPart
	}
	return a
}

// proposeAccepted commits a message and its reports. While the outcome is unknown it repeats the proposal,
// which the shard recognizes by submitter and digest (PROTOCOL 19). It returns errTryOtherShard if the shard
// certainly did not accept it, and ErrCommitUnknown if that stays unknown.
func (in *Intake) proposeAccepted(ctx context.Context, a *event.Accepted, reports ...*event.Accepted) error {
	g := event.Group{ID: a.ID, Events: []event.Event{a}}
	size := len(a.Content)
	for _, r := range reports {
		g.Events = append(g.Events, r)
		size += len(r.Content)
	}
	waitCtx, cancel := context.WithTimeout(ctx, in.o.SubmitTimeout)
	defer cancel()
	release, err := in.messageLimiter.acquireWithin(waitCtx, a.ID.Shard(), size, in.o.SubmitTimeout/2)
	if err != nil {
		return err
	}
	defer release()
	defer in.o.Replies.TrackPending(a.ID)()
	outcomeUnknown := false
	for start := time.Now(); ; {
		v := in.o.Shards.Propose(waitCtx, a.ID.Shard(), g)
		duplicatePending := errors.Is(v.Err, batch.ErrDuplicatePending)
		switch {
		case v.IsDefinite():
			return in.handleAcceptResult(ctx, g, v.Result, outcomeUnknown)
		case !outcomeUnknown && !duplicatePending && (v.Err == nil || v.NotProposed()):
			return fmt.Errorf("%w: %w", errTryOtherShard, v.Error())
		}
		outcomeUnknown = outcomeUnknown || !duplicatePending
		traceRetry(ctx, v.Error())
		if timeutil.Sleep(waitCtx, retryDelay(start)) {
			continue
		}
		err := errTryOtherShard
		if outcomeUnknown {
			err = in.abandon(ctx, g)
		}
		if duplicatePending && errors.Is(err, errTryOtherShard) { // another shard would create a duplicate
			err = fmt.Errorf("%w: %w", ErrUnavailable, v.Err)
		}
		return err
	}
}

// retryDelay returns the pause before a proposal that was first made at start is repeated. It adds at most a
// tenth to the time that a client waits for a failover.
func retryDelay(start time.Time) time.Duration {
	return min(max(time.Since(start)/10, 20*time.Millisecond), 500*time.Millisecond)
}

// handleAcceptResult converts the definite result of an Accepted to an error. outcomeUnknown means that an earlier
// try may still commit, so the message must be abandoned before it moves.
func (in *Intake) handleAcceptResult(ctx context.Context, g event.Group, r state.Result, outcomeUnknown bool) error {
	switch r {
	case state.Applied, state.Duplicate:
		return nil
	case state.Resubmitted:
		return errDuplicate
	case state.Abandoned:
		return errAbandoned
	case state.Conflict, state.MissingParts:
		if outcomeUnknown && r == state.MissingParts {
			return in.abandon(ctx, g)
		}
		return fmt.Errorf("%w: its queue ID is already in use, or part of its content is missing (result %q)", errTryOtherShard, r)
	}
	in.o.Log.Error("the queue rejected a submitted message; this is a bug",
		"id", g.ID, "result", uint8(r))
	return fmt.Errorf("%w: internal error: the queue returned the unexpected result %q for the message", ErrUnavailable, r)
}

// errAbandoned is an errTryOtherShard: the shard has recorded that it rejects the message, even if an earlier
// proposal commits late.
var errAbandoned = fmt.Errorf("%w: the submission was aborted because its commit could not be confirmed", errTryOtherShard)

// abandon resolves an unknown commit outcome by proposing Abandoned; whichever event commits first wins. It
// returns nil if the message was accepted, errAbandoned if not, and ErrCommitUnknown on timeout.
func (in *Intake) abandon(ctx context.Context, g event.Group) error {
	a := g.Events[0].(*event.Accepted)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), min(abandonTimeout, in.o.SubmitTimeout))
	defer cancel()
	abandoned := &event.Abandoned{Submitter: a.Submitter}
	for start := time.Now(); ; {
		v := in.o.Shards.Propose(ctx, a.ID.Shard(), event.Group{ID: a.ID, Events: []event.Event{abandoned}})
		if v.IsDefinite() && v.Result.OK() {
			in.o.Log.Warn("abandoned", "id", a.ID, "from", a.Envelope.From.String(), "client", a.Client.IP)
			return errAbandoned
		}
		if v.IsDefinite() { // refused: Accepted came first
			v = in.o.Shards.Propose(ctx, a.ID.Shard(), g)
			switch {
			case v.IsDefinite() && v.Result.OK():
				return nil
			case v.IsDefinite() && v.Result == state.Abandoned: // withdrawn because no second zone stored it
				return errAbandoned
			}
		}
		if !timeutil.Sleep(ctx, retryDelay(start)) {
			in.meters.unconfirmed.Add(ctx, 1)
			in.o.Log.Error("unsettled", "id", a.ID, "from", a.Envelope.From.String(), "client", a.Client.IP, "step", "withdrawing the message", "error", v.Err)
			in.o.Replies.WithholdUnconfirmed(a)
			return ErrCommitUnknown
		}
	}
}
