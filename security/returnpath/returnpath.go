// Package returnpath rewrites the envelope sender of outbound mail and decodes the recipients of bounces: SRS
// for forwarded mail (SRSRewriter) and BATV for other mail (BATVTagger).
package returnpath

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"quorumta/mail"
	"quorumta/policy"
)

// Rules configures SRS and BATV. It is safe for concurrent use. A nil *Rules changes nothing.
type Rules struct {
	// SRS, if non-nil, rewrites the sender of forwarded mail that matches SRSIf.
	SRS   *SRSRewriter
	SRSIf *policy.Condition
	// BATV, if non-nil, tags the sender of other mail that matches BATVIf. Bounces without a valid tag are
	// rejected if Check is set and matches.
	BATV   *BATVTagger
	BATVIf *policy.Condition
	Check  *policy.Condition
}

// OutboundVariableGroups returns the groups of policy variables available to SRSIf and BATVIf.
func OutboundVariableGroups() []string { return []string{"client", "sender", "message"} }

// InboundVariableGroups returns the groups of policy variables available to Check.
func InboundVariableGroups() []string { return []string{"client", "sender", "rcpt", "message"} }

// UsesSRS reports whether SRS is configured.
func (r *Rules) UsesSRS() bool { return r != nil && r.SRS != nil }

// RewriteSender returns the envelope sender for outbound mail from f.Sender. forwarded is set if the recipient
// results from alias expansion. An address that would become too long is returned unchanged. Errors come from
// evaluating a condition.
func (r *Rules) RewriteSender(f *policy.Input, id mail.MessageID, forwarded bool, now time.Time) (mail.Address, error) {
	if r == nil || f.Sender.IsNull() {
		return f.Sender, nil
	}
	if forwarded && r.SRS != nil {
		matched, err := r.SRSIf.Eval(f)
		if err != nil {
			return f.Sender, fmt.Errorf("srs.if: %w", err)
		}
		if matched {
			a, _ := r.SRS.Forward(f.Sender, now) // unchanged if it would be too long
			return a, nil
		}
	}
	if r.BATV == nil || forwarded {
		return f.Sender, nil
	}
	matched, err := r.BATVIf.Eval(f)
	if err != nil {
		return f.Sender, fmt.Errorf("batv.if: %w", err)
	}
	if !matched {
		return f.Sender, nil
	}
	a, _ := r.BATV.TagMessage(f.Sender, id, now)
	return a, nil
}

// MessageID returns the message ID in a bounce address, or "" unless the address has a valid BATV tag with an
// ID.
func (r *Rules) MessageID(to mail.Address, now time.Time) mail.MessageID {
	if r == nil || r.BATV == nil {
		return ""
	}
	return r.BATV.MessageID(to, now)
}

// Errors with which DecodeRecipient rejects a recipient.
var (
	// ErrForged means that the recipient looks like an SRS or BATV address but is invalid or expired.
	ErrForged = errors.New("the recipient is an invalid or expired SRS or BATV address")
	// ErrBackscatter means that a bounce is addressed to an untagged address.
	ErrBackscatter = errors.New("the bounce's recipient address has no valid BATV tag")
)

// DecodeRecipient returns f.Rcpt with any SRS or BATV encoding removed. accepted is set for a valid SRS
// address, which must be accepted regardless of relay rules. The error is ErrForged, ErrBackscatter or that of
// a condition.
func (r *Rules) DecodeRecipient(f *policy.Input, now time.Time) (to mail.Address, accepted bool, err error) {
	if r == nil {
		return f.Rcpt, false, nil
	}
	if r.SRS != nil {
		switch a, err := r.SRS.Reverse(f.Rcpt, now); {
		case err == nil:
			return a, true, nil
		case !errors.Is(err, errNotSRS):
			return f.Rcpt, false, ErrForged
		}
	}
	if r.BATV == nil {
		return f.Rcpt, false, nil
	}
	if a, err := r.BATV.Check(f.Rcpt, now); err == nil {
		return a, false, nil
	}
	// Ordinary mail may go to any address, but a bounce goes only to a return path (RFC 5321, section 6.1).
	if !f.Sender.IsNull() || r.Check == nil || strings.EqualFold(f.Rcpt.Local, "postmaster") {
		return f.Rcpt, false, nil
	}
	matched, err := r.Check.Eval(f)
	switch {
	case err != nil:
		return f.Rcpt, false, fmt.Errorf("batv.check: %w", err)
	case matched && isBATVTagged(f.Rcpt):
		return f.Rcpt, false, ErrForged
	case matched:
		return f.Rcpt, false, ErrBackscatter
	}
	return f.Rcpt, false, nil
}
