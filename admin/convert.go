package admin

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"time"

	"quorumta/admin/api"
	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/queue/event"
	"quorumta/queue/query"
	"quorumta/queue/state"
	"quorumta/queue/summary"
)

// ToAPIMessage converts a queued message to its API form, with its state as of now.
func ToAPIMessage(m *state.Message, now time.Time) api.Message {
	out := api.Message{
		ID: m.Accepted.ID, At: api.Time{Time: m.At}, State: query.State(m, now), From: m.Accepted.Envelope.From.String(),
		Size: m.Accepted.Size, HeaderID: m.Accepted.HeaderID, Subject: header.DecodeWords(m.Accepted.Subject),
		Client: m.Accepted.Client.IP, Cause: m.Accepted.Cause, Owner: m.Accepted.Owner().String(),
		Held: m.Held, HeldBy: m.HeldBy, HeldReason: m.HoldReason, Restored: m.Suspended, Attempts: m.Attempts,
		Recipients: make([]api.Recipient, 0, len(m.Recipients)),
	}
	for i, r := range m.Recipients {
		reply, remark := r.Quote()
		recipient := api.Recipient{
			Address: r.Address.String(), State: r.Phase.String(), Due: optionalTime(r.Due),
			Tries: r.Tries, Error: r.Error.String(), Host: r.Host, Reply: reply.Describe(), Remark: remark, InDoubtAttempts: r.InDoubtCount,
			FirstFailed: optionalTime(r.FirstFailed), LastFailed: optionalTime(r.LastFailed), Warned: r.WarningCount,
			ReroutedTo: m.HostsOf(uint32(i)),
		}
		if s := summary.StateOf(m, i, now); s.IsWithheld() {
			recipient.State = string(s)
			recipient.Reply = ""
		}
		if r.Hold != nil {
			recipient.HeldBy = cmp.Or(r.Hold.By, "quorumta")
			recipient.HeldReason = r.Hold.Reason
		}
		for _, t := range m.PolicyActions(uint32(i)) {
			recipient.PolicyActions = append(recipient.PolicyActions, toAPIPolicyAction(&m.Accepted, t))
		}
		out.Recipients = append(out.Recipients, recipient)
	}
	return out
}

// optionalTime converts t to its API form, or returns nil if it is zero.
func optionalTime(t time.Time) *api.Time {
	if t.IsZero() {
		return nil
	}
	return &api.Time{Time: t}
}

// ToAPIEvents converts a record to one API event, or to one per recipient that it concerns. to lists the
// message's recipients by index.
func ToAPIEvents(r state.Record, to []string) []api.Event {
	base := api.Event{Event: r.Event.Kind().String(), At: api.Time{Time: r.At}, ID: r.ID, Term: r.Term}
	switch e := r.Event.(type) {
	case *event.Accepted:
		base.ID = e.ID
		base.Node = e.Submitter.Node
		base.Acceptance = acceptanceDetails(e)
		base.By = e.Resent.By
		base.Reason = e.Resent.Reason
		base.Due = optionalTime(e.Due)
	case *event.Claimed:
		base.Node = e.By.Node
		base.Attempt = e.Number
		if d := e.Delegation; d.Helper != "" {
			base.Helper = d.Helper
			base.Reason = e.By.Node + " cannot deliver (" + d.Reason + ")"
		}
		return eventPerRecipient(base, e.Recipients, to)
	case *event.Returned:
		base.Attempt = e.Number
		base.Reason = e.Reason
		base.Due = optionalTime(e.Due)
		return eventPerRecipient(base, e.Recipients, to)
	case *event.InDoubt:
		base.Node = e.By.Node
		base.Attempt = e.Number
		base.Term = e.Term
		base.Doubt = summary.DoubtOf(e)
		base.Due = optionalTime(e.Due)
		if e.Withdrawn {
			base.Term = r.Term
			base.Reason = "the commit could not be confirmed in time, so the message may have been submitted again"
		}
		return eventPerRecipient(base, e.Recipients, to)
	case *event.Delivered:
		return eventPerRecipient(deliveryEvent(base, e), e.Recipients, to)
	case *event.Deferred:
		base.Due = optionalTime(e.Due)
		return eventPerRecipient(withAttempt(base, e.Attempt, e.Error), e.Recipients, to)
	case *event.Failed:
		return eventPerRecipient(withAttempt(base, e.Attempt, e.Error), e.Recipients, to)
	case *event.Expired:
		return eventPerRecipient(withAttempt(base, e.Attempt, e.Error), e.Recipients, to)
	case *event.Warned:
		return eventPerRecipient(base, e.Recipients, to)
	case *event.Edited:
		base.By = e.By
		base.Reason = e.Reason
		if e.Removal {
			base.Event = event.KindRemoved.String()
		}
		return editEvents(base, e, to)
	case *event.BounceReceived:
		base.Recipient = recipientAddress(to, e.Recipient)
		base.AttemptDetails = &api.AttemptDetails{
			Host: e.Source.Reporter, IP: e.Source.IP, Reply: e.Reply.Describe(), Status: e.Reply.Enhanced, FinalRecipient: e.FinalAddress,
		}
	case *event.ComplaintReceived:
		base.AttemptDetails = &api.AttemptDetails{Host: e.Source.Reporter, IP: e.Source.IP, FeedbackType: e.Type}
		if len(e.Recipients) > 0 {
			return eventPerRecipient(base, e.Recipients, to)
		}
	default:
		base = operatorEvent(base, r.Event, to)
		if recipients := event.ActionRecipients(r.Event); len(recipients) > 0 {
			return eventPerRecipient(base, recipients, to)
		}
	}
	return []api.Event{base}
}

// operatorEvent returns base with the details of an operator action or alias expansion filled in.
func operatorEvent(base api.Event, e event.Event, to []string) api.Event {
	switch e := e.(type) {
	case *event.Held:
		base.By = e.By
		base.Reason = e.Reason
	case *event.Released:
		base.By = e.By
		base.Reason = e.Reason
	case *event.Resumed:
		base.By = e.By
		base.Reason = e.Reason
	case *event.EntrySet:
		base.By = e.By
		base.Reason = e.Reason
		base.Entry = &api.SharedEntry{Key: e.Key, Value: e.Value, Until: optionalTime(e.Until)}
	case *event.EntryDeleted:
		base.By = e.By
		base.Reason = e.Reason
		base.Entry = &api.SharedEntry{Key: e.Key}
	case *event.Retried:
		base.By = e.By
		base.Due = optionalTime(e.Due)
	case *event.Removed:
		base.By = e.By
		base.Reason = e.Reason
	case *event.Bounced:
		base.By = e.By
		base.Reason = e.Reason
	case *event.Dismissed:
		base.By = e.By
		base.Reason = e.Reason
	case *event.Resent:
		base.By = e.By
		base.Reason = e.Reason
		base.ResentAs = e.CopyID
	case *event.Rerouted:
		base.By = e.By
		base.Reason = e.Reason
		base.Hosts = e.Hosts
	case *event.Expanded:
		return expansionEvent(base, e, to)
	}
	return base
}

// deliveryEvent returns base with the details of a delivery. That of the transport that drops mail is a "dropped" event.
func deliveryEvent(base api.Event, e *event.Delivered) api.Event {
	base = withAttempt(base, e.Attempt, event.ErrorNone)
	switch {
	case e.Attempt.IsDiscard():
		base.Event = string(summary.Dropped)
		base.Reason = summary.DescribeDiscard(&e.Attempt)
	case e.DKIM == event.Unsigned:
		base.DKIM = api.Unsigned
	default:
		base.DKIM = e.DKIM
	}
	return base
}

// expansionEvent returns base with the details of an expansion, which is a "sandboxed" or "dropped" event unless it is
// that of an alias.
func expansionEvent(base api.Event, e *event.Expanded, to []string) api.Event {
	base.Recipient = recipientAddress(to, e.Recipient)
	base.AttemptDetails = &api.AttemptDetails{Router: e.Router}
	for i := range e.Children {
		base.Into = append(base.Into, e.Children[i].Name())
	}
	switch {
	case e.Router == event.SandboxStep:
		base.Event = string(summary.Sandboxed)
		base.Reason = "its application has a sandbox"
	case summary.IsDrop(e):
		base.Event = string(summary.Dropped)
		base.Reason = summary.DescribeDrop(e, len(to) > 1)
	}
	return base
}

// eventPerRecipient returns a copy of base for each of the recipient indexes.
func eventPerRecipient(base api.Event, recipients []uint32, to []string) []api.Event {
	out := make([]api.Event, 0, len(recipients))
	for _, n := range recipients {
		e := base
		e.Recipient = recipientAddress(to, n)
		out = append(out, e)
	}
	return out
}

// recipientAddress returns to[n], or "#n" if the index is out of range.
func recipientAddress(to []string, n uint32) string {
	if int(n) < len(to) {
		return to[n]
	}
	return fmt.Sprintf("#%d", n)
}

// withAttempt returns base with the details of a delivery attempt filled in.
func withAttempt(base api.Event, a event.Attempt, kind event.ErrorKind) api.Event {
	base.Node = a.Node
	base.Attempt = a.Number
	reply, remark := summary.Outcome{Attempt: &a}.Quote()
	base.AttemptDetails = &api.AttemptDetails{
		Router: a.Router, Transport: a.Transport, Host: a.Host, IP: a.IP, TLS: a.TLS,
		Reply: reply.Describe(), Remark: remark, DurationMS: a.Duration.Milliseconds(), Error: kind.String(),
	}
	return base
}

// formatDigest formats a content digest in hexadecimal, with the prefix "blake3:" if it is a BLAKE3 digest.
// It returns "" for an encrypted message, whose digest would confirm a guess about its content.
func formatDigest(a *event.Accepted) string {
	if a.IsEncrypted() {
		return ""
	}
	d := a.Digest
	text := hex.EncodeToString(d.Sum[:])
	if d.Algorithm == event.BLAKE3 {
		return "blake3:" + text
	}
	return text
}

// acceptanceDetails converts an Accepted event to its API form.
func acceptanceDetails(e *event.Accepted) *api.Acceptance {
	details := &api.Acceptance{
		From: e.Envelope.From.String(), To: envelopeRecipients(e.Envelope), Size: e.Size, Priority: int(e.Envelope.Priority),
		Digest: formatDigest(e), HeaderID: e.HeaderID, Subject: header.DecodeWords(e.Subject),
		Client: e.Client.IP, Helo: e.Client.Helo, Protocol: e.Client.Protocol, Login: e.Client.Login, Credential: e.Client.Credential,
		Rules: event.RuleNames(e.Rules), ResentOf: e.Resent.OriginalID, Cause: e.Cause, JournalReport: e.JournalReport, Journal: e.Journal,
		DeliverBy: optionalTime(e.Envelope.DeliverBy.At), Return: e.Envelope.DeliverBy.Return,
		Omitted: toAPIOmitted(e.Omitted), MoreOmitted: int(e.MoreOmitted), Sandbox: toAPISandbox(e.Sandbox),
	}
	for _, edit := range e.Header {
		details.Header = append(details.Header, edit.Lines()...)
	}
	details.PolicyActions = toAPIPolicyActions(e, details.To)
	details.Owner = e.Owner().String()
	details.Application = e.Application.Name
	details.Tags = MessageTags(e)
	if e.Trace.TraceID != [16]byte{} {
		details.Trace = hex.EncodeToString(e.Trace.TraceID[:])
	}
	return details
}

// envelopeRecipients returns the recipient addresses of e as strings.
func envelopeRecipients(e mail.Envelope) []string {
	to := make([]string, 0, len(e.Recipients))
	for _, r := range e.Recipients {
		to = append(to, r.Address.String())
	}
	return to
}
