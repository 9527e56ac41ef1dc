package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"connectrpc.com/connect/v2"

	"quorumta/internal/errutil"
	"quorumta/mail"
)

// Result is the result of a command that changes something. Its text output, exit status, audit record and page
// in the web UI all derive from it.
type Result struct {
	// Matched counts the messages or other items that the command was about. Each of them is counted once more:
	// in Changed, Skipped or UnknownCount.
	Matched int         `json:"matched"`
	Changed int         `json:"changed"`
	Skipped []SkipGroup `json:"skipped,omitempty"`
	// IDs lists the first messages that an action on retained mail has changed. A dry run lists them on request.
	IDs []mail.MessageID `json:"ids,omitempty"`
	// Partial names the changed recipients of the first messages whose other recipients were left as they were.
	// PartialCount is the number of such messages.
	Partial      []PartialChange `json:"partial,omitempty"`
	PartialCount int             `json:"partial_count,omitempty"`
	// InFlight counts the removed messages that were being sent, and may still arrive.
	InFlight int `json:"in_flight,omitempty"`
	// NeedUpgrade is always empty. It remains in the API for clients that read it.
	NeedUpgrade []mail.MessageID `json:"need_upgrade,omitempty"`
	// OutcomeUnknown is set if the command may have changed more than Changed says, or still may.
	OutcomeUnknown bool `json:"unknown,omitempty"`
	UnknownCount   int  `json:"unknown_count,omitempty"`
	// Error is why the command did not finish. More items may then match.
	Error string `json:"error,omitempty"`
	// Refused is set if Error is about the items, and not about the availability of the cluster.
	Refused bool `json:"refused,omitempty"`
	// Warnings say why a command that finished may not have the intended effect.
	Warnings []string `json:"warnings,omitempty"`
	// Drops is the selected mail that is out of reach. Warnings describes it too.
	Drops *DropReport `json:"drop_directories,omitempty"`
	// RemainingAccess describes the access that revoking a name has not ended.
	RemainingAccess []string `json:"remaining,omitempty"`
	// DryRun is set if nothing was changed, and the counts are a prediction. Messages then lists the first
	// messages that would change.
	DryRun   bool      `json:"dry_run,omitempty"`
	Messages []Message `json:"messages,omitempty"`

	// State is "paused" or "suspended" after a request that has stopped an application, or has left it stopped.
	State string `json:"state,omitempty"`
	// ShardCount is the number of shards that ClusterShards has set.
	ShardCount int `json:"shard_count,omitempty"`
	// BounceErrors says why messages could not be bounced.
	BounceErrors []string `json:"bounce_errors,omitempty"`
	// ImportErrors says why a message or part was not imported. Without this key, the commands of earlier releases
	// would take it for imported.
	ImportErrors []string `json:"left,omitempty"`
}

// SkipGroup counts the items that were left as they were for one reason.
type SkipGroup struct {
	Reason string `json:"reason"`
	Count  int    `json:"count"`
	// IDs lists the first few messages.
	IDs []mail.MessageID `json:"ids,omitempty"`
}

// PartialChange is a message of which a command has changed only some recipients.
type PartialChange struct {
	ID mail.MessageID `json:"id"`
	// Recipients lists the first of them, and Count is their number.
	Recipients []string `json:"recipients"`
	Count      int      `json:"count"`
}

// String returns the message ID and the recipients.
func (p PartialChange) String() string {
	text := string(p.ID) + ": only " + strings.Join(p.Recipients, ", ")
	if more := p.Count - len(p.Recipients); more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}

// Limits on SkipGroup.IDs, Result.Partial and PartialChange.Recipients.
const maxSkippedIDs, maxPartial, maxPartialRecipients = 10, 1000, 20

// skippedInseparable is the SkipGroup.Reason of the messages that cause ErrInseparable. Up to maxPartial of them are named.
const skippedInseparable = "the expression matches the recipients only together, and none by itself"

// SkippedNoSender is the SkipGroup.Reason of the messages that cannot be bounced, because they have the null sender.
const SkippedNoSender = "no sender to bounce to; use quorumta queue remove instead"

// ErrInseparable means that a command has skipped messages because it cannot tell which recipients are meant.
var ErrInseparable = errors.New("a message was skipped, because the expression does not say which of its recipients to change; " +
	"use an expression that is true for each of them, or give the message ID to change all")

// AddPartial notes the changed recipients of a message that also has others.
func (d *Result) AddPartial(id mail.MessageID, recipients []string) {
	first := slices.Clone(recipients[:min(len(recipients), maxPartialRecipients)])
	d.Add(Result{Partial: []PartialChange{{id, first, len(recipients)}}, PartialCount: 1})
}

// ChangedResult returns the result of a command that changed n items.
func ChangedResult(n int) *Result { return &Result{Matched: n, Changed: n} }

// UnchangedResult returns the result of a command that left its one item as it was.
func UnchangedResult(reason string) *Result {
	return &Result{Matched: 1, Skipped: []SkipGroup{{Reason: reason, Count: 1}}}
}

// AddChanged counts n changed items.
func (d *Result) AddChanged(n int) { d.Add(*ChangedResult(n)) }

// AddUnknown counts n items that may have changed, or still may.
func (d *Result) AddUnknown(n int) { d.Add(Result{Matched: n, UnknownCount: n, OutcomeUnknown: true}) }

// AddSkipped counts a message that was left as it was.
func (d *Result) AddSkipped(reason string, id mail.MessageID) {
	d.Add(Result{Matched: 1, Skipped: []SkipGroup{{reason, 1, []mail.MessageID{id}}}})
}

// Warn adds a warning.
func (d *Result) Warn(text string) { d.Warnings = append(d.Warnings, text) }

// Add merges the result of another request into d.
func (d *Result) Add(o Result) {
	d.Matched += o.Matched
	d.Changed += o.Changed
	d.UnknownCount += o.UnknownCount
	d.OutcomeUnknown = d.OutcomeUnknown || o.OutcomeUnknown
	d.DryRun = d.DryRun || o.DryRun
	d.Warnings = append(d.Warnings, o.Warnings...)
	d.Messages = append(d.Messages, o.Messages...)
	d.BounceErrors = append(d.BounceErrors, o.BounceErrors...)
	d.ImportErrors = append(d.ImportErrors, o.ImportErrors...)
	d.ShardCount = max(d.ShardCount, o.ShardCount)
	d.Partial = append(d.Partial, o.Partial[:min(len(o.Partial), maxPartial-len(d.Partial))]...)
	d.PartialCount += o.PartialCount
	d.IDs = append(d.IDs, o.IDs[:min(len(o.IDs), MaxListedIDs-len(d.IDs))]...)
	d.InFlight += o.InFlight
	if d.Error == "" {
		d.Error = o.Error
		d.Refused = o.Refused
	}
	for _, more := range o.Skipped {
		i := slices.IndexFunc(d.Skipped, func(s SkipGroup) bool { return s.Reason == more.Reason })
		if i < 0 {
			i = len(d.Skipped)
			d.Skipped = append(d.Skipped, SkipGroup{Reason: more.Reason})
		}
		s := &d.Skipped[i]
		limit := maxSkippedIDs
		if s.Reason == skippedInseparable {
			limit = maxPartial
		}
		s.Count += more.Count
		s.IDs = append(s.IDs, more.IDs[:min(len(more.IDs), limit-len(s.IDs))]...)
	}
}

// Notes describes the items that were skipped or whose outcome is unknown, and the warnings, a line each.
func (d *Result) Notes() (lines []string) {
	for _, s := range d.Skipped {
		line := fmt.Sprintf("%d skipped: %s", s.Count, s.Reason)
		if len(s.IDs) == s.Count {
			line += " (" + strings.Trim(fmt.Sprint(s.IDs), "[]") + ")"
		} else if s.Reason == skippedInseparable {
			line += " (" + strings.Trim(fmt.Sprint(s.IDs), "[]") + " and others)"
		}
		lines = append(lines, line)
	}
	if d.InFlight > 0 {
		lines = append(lines, fmt.Sprintf("warning: %d with a delivery in progress, which may still succeed; search and queue show report the outcome", d.InFlight))
	}
	if d.UnknownCount > 0 {
		lines = append(lines, fmt.Sprintf("%d with an unknown outcome", d.UnknownCount))
	}
	for _, text := range d.Warnings {
		lines = append(lines, "warning: "+text)
	}
	lines = append(lines, d.Drops.FileLines()...)
	for _, text := range d.RemainingAccess {
		lines = append(lines, "not revoked: "+text)
	}
	return lines
}

// Err returns nil if the command finished, and otherwise an error that wraps ErrNoQuorum and, if the outcome is
// unknown, ErrOutcomeUnknown. It returns ErrInseparable if the command finished, but had to skip
// messages for that reason, and ErrRefused if the state of a message has not allowed the change.
func (d *Result) Err() error {
	switch {
	case d.OutcomeUnknown:
		return errutil.Mark(fmt.Errorf("for the rest, %w (%s)", ErrOutcomeUnknown, d.Error), ErrNoQuorum)
	case d.Refused:
		return errutil.Mark(errors.New(d.Error), ErrRefused)
	case d.Error != "":
		return fmt.Errorf("%w (%s)", ErrNoQuorum, d.Error)
	case len(d.BounceErrors) > 0:
		return errutil.Mark(errors.New(d.BounceErrors[0]), ErrRefused)
	case d.Changed == 0 && !d.DryRun && slices.ContainsFunc(d.Skipped, func(s SkipGroup) bool { return s.Reason == SkippedNoSender }):
		return errutil.Mark(errors.New("nothing was bounced, because there is "+SkippedNoSender), ErrRefused)
	case slices.ContainsFunc(d.Skipped, func(s SkipGroup) bool { return s.Reason == skippedInseparable }):
		return ErrInseparable
	}
	return nil
}

// resultHeader is the header of an error response that carries the result up to the error.
const resultHeader = "Quorumta-Result-Bin"

// AttachToResponse adds the counts of a command that did not finish to the error response for the request in ctx.
func (d *Result) AttachToResponse(ctx context.Context) {
	text, _ := json.Marshal(Result{ // strings and numbers always encode
		Matched: d.Matched, Changed: d.Changed, Skipped: d.Skipped, UnknownCount: d.UnknownCount, DryRun: d.DryRun,
	})
	SetResponseHeader(ctx, resultHeader, connect.EncodeBinaryHeader(text))
}

// partialError is an error together with the result up to that error.
type partialError struct {
	error
	result Result
}

// Unwrap returns the error.
func (e *partialError) Unwrap() error { return e.error }

// withResult returns err together with the result in the header of the error response, if there is one.
func withResult(err error, header *connect.Header) error {
	partial := &partialError{error: err}
	text, decodeErr := connect.DecodeBinaryHeader(header.Get(resultHeader))
	if decodeErr != nil || json.Unmarshal(text, &partial.result) != nil {
		return err
	}
	return partial
}

// Change calls a procedure that changes something. The result is valid even with an error.
func (c *Client) Change[Q any](ctx context.Context, p Procedure[Q, Result], q Q) (Result, error) {
	response, err := c.Call(ctx, p, q)
	if err != nil {
		var d Result
		if partial, ok := errors.AsType[*partialError](err); ok {
			d = partial.result
		}
		d.Error = err.Error()
		d.OutcomeUnknown = errors.Is(err, ErrOutcomeUnknown)
		return d, err
	}
	return *response, response.Err()
}
