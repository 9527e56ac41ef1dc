package event

import (
	"google.golang.org/protobuf/encoding/protowire"

	"quorumta/mail"
	"quorumta/queue/codec"
)

// The functions below define the wire format; each one both encodes and decodes. A field's number and type
// must never change, and a number is never reused. A new field requires a new format version, because older
// nodes reject it.

// fields encodes or decodes the event.
func (e *BodyPart) fields(f *codec.Fields) {
	codec.Message(f, 1, &e.Submitter, DescribeSubmitter)
	f.Uint32(2, &e.N)
	f.Bytes(3, &e.Content)
	DescribeKeyID(f, 4, &e.KeyID)
	f.Uint32(5, &e.Size)
}

// fields encodes or decodes the event.
func (e *Accepted) fields(f *codec.Fields) {
	describeMessageID(f, 1, &e.ID)
	codec.Message(f, 2, &e.Submitter, DescribeSubmitter)
	codec.Message(f, 3, &e.Client, describeClient)
	codec.Message(f, 4, &e.Envelope, describeEnvelope)
	codec.String(f, 5, &e.HeaderID)
	codec.String(f, 6, &e.Subject)
	f.Int64(7, &e.Size)
	f.Array(8, e.Digest.Sum[:])
	f.Uint32(9, &e.Parts)
	codec.Message(f, 10, &e.Trace, describeTrace)
	codec.Strings(f, 11, &e.Rules)
	describeMessageID(f, 12, &e.Cause)
	f.Time(13, &e.Due)
	f.Bytes(14, &e.Content)
	codec.Enum(f, 15, &e.Digest.Algorithm, BLAKE3)
	codec.List(f, 16, &e.Header, describeHeaderEdit)
	codec.List(f, 17, &e.PolicyActions, describePolicyAction)
	f.Array(18, e.DedupKey[:])
	codec.Message(f, 19, &e.Application, describeApplication)
	describeMessageID(f, 20, &e.JournalReport)
	f.Bool(21, &e.Journal)
	f.Bool(22, &e.RetainContent)
	codec.Message(f, 23, &e.Resent, describeResendOrigin)
	codec.String(f, 24, &e.Inputs)
	codec.Message(f, 25, &e.AssignedApplication, describeOwner)
	codec.Message(f, 26, &e.Encryption, describeEncryption)
	f.Bool(27, &e.OwnClient)
	codec.List(f, 28, &e.Omitted, describeOmitted)
	f.Uint32(29, &e.MoreOmitted)
	codec.Message(f, 30, &e.Sandbox, describeSandbox)
}

// describeOmitted encodes or decodes an Omitted.
func describeOmitted(f *codec.Fields, o *OmittedRecipient) {
	codec.String(f, 1, &o.Address)
	codec.String(f, 2, &o.Rule)
	codec.String(f, 3, &o.Reply)
}

// describeOwner encodes or decodes the identity of an application.
func describeOwner(f *codec.Fields, a *mail.Application) {
	codec.Enum(f, 1, &a.Kind, mail.KindSystem)
	codec.String(f, 2, &a.Name)
}

// describeResendOrigin encodes or decodes a Resent.
func describeResendOrigin(f *codec.Fields, r *ResendOrigin) {
	describeMessageID(f, 1, &r.OriginalID)
	codec.String(f, 2, &r.By)
	codec.String(f, 3, &r.Reason)
	f.Bool(4, &r.HasAssignedName)
}

// fields encodes or decodes the event.
func (e *Abandoned) fields(f *codec.Fields) {
	codec.Message(f, 1, &e.Submitter, DescribeSubmitter)
}

// fields encodes or decodes the event.
func (e *Claimed) fields(f *codec.Fields) {
	f.Uint32(1, &e.Number)
	f.Uint32s(2, &e.Recipients)
	codec.Message(f, 3, &e.By, DescribeProcess)
	codec.String(f, 4, &e.Delegation.Helper)
	codec.String(f, 5, &e.Delegation.Reason)
}

// fields encodes or decodes the event.
func (e *Returned) fields(f *codec.Fields) {
	f.Uint32(1, &e.Number)
	f.Uint32s(2, &e.Recipients)
	f.Time(3, &e.Due)
	codec.String(f, 4, &e.Reason)
	f.Bool(5, &e.Late)
}

// fields encodes or decodes the event.
func (e *InDoubt) fields(f *codec.Fields) {
	f.Uint32(1, &e.Number)
	f.Uint32s(2, &e.Recipients)
	codec.Message(f, 3, &e.By, DescribeProcess)
	f.Uint64(4, &e.Term)
	f.Time(5, &e.Due)
	f.Bool(6, &e.Hold)
	f.Bool(7, &e.Withdrawn)
	codec.Enum(f, 8, &e.Cause, DoubtInterrupted)
}

// fields encodes or decodes the event.
func (e *Delivered) fields(f *codec.Fields) {
	f.Uint32s(1, &e.Recipients)
	codec.Message(f, 2, &e.Attempt, describeAttempt)
	codec.String(f, 3, &e.DKIM)
	f.Bool(4, &e.OverridesRemoval)
	f.Bool(5, &e.Dropped)
}

// fields encodes or decodes the event.
func (e *Deferred) fields(f *codec.Fields) {
	f.Uint32s(1, &e.Recipients)
	codec.Message(f, 2, &e.Attempt, describeAttempt)
	codec.Enum(f, 3, &e.Error, NewestError)
	f.Time(4, &e.Due)
	f.Bool(5, &e.Firm)
}

// fields encodes or decodes the event.
func (e *Failed) fields(f *codec.Fields) {
	f.Uint32s(1, &e.Recipients)
	codec.Message(f, 2, &e.Attempt, describeAttempt)
	codec.Enum(f, 3, &e.Error, NewestError)
	codec.Message(f, 4, &e.BounceLink, describeBounceLink)
}

// fields encodes or decodes the event.
func (e *Expired) fields(f *codec.Fields) {
	f.Uint32s(1, &e.Recipients)
	codec.Message(f, 2, &e.Attempt, describeAttempt)
	codec.Enum(f, 3, &e.Error, NewestError)
	codec.Message(f, 4, &e.BounceLink, describeBounceLink)
}

// fields encodes or decodes the event.
func (e *Warned) fields(f *codec.Fields) {
	f.Uint32s(1, &e.Recipients)
	f.Uint32(2, &e.Step)
}

// fields encodes or decodes the event.
func (e *Expanded) fields(f *codec.Fields) {
	f.Uint32(1, &e.Recipient)
	codec.List(f, 2, &e.Children, describeChild)
	codec.String(f, 3, &e.Router)
	f.Uint32(4, &e.ExpectedCount)
	f.Bool(5, &e.More)
	f.Bool(6, &e.IntentionallyEmpty)
	codec.Message(f, 7, &e.Handling, DescribeHandling)
	codec.Enum(f, 8, &e.Effect, EffectSandboxed)
}

// fields encodes or decodes the event.
func (e *Held) fields(f *codec.Fields) {
	codec.String(f, 1, &e.By)
	codec.String(f, 2, &e.Reason)
	f.Uint32s(3, &e.Recipients)
}

// fields encodes or decodes the event.
func (e *Released) fields(f *codec.Fields) {
	codec.String(f, 1, &e.By)
	f.Uint32s(2, &e.Recipients)
	f.Bool(3, &e.KeepRecipientHolds)
	f.Bool(4, &e.Exempt)
	codec.String(f, 5, &e.Reason)
}

// fields encodes or decodes the event.
func (e *Retried) fields(f *codec.Fields) {
	codec.String(f, 1, &e.By)
	f.Time(2, &e.Due)
	f.Uint32s(3, &e.Recipients)
}

// fields encodes or decodes the event.
func (e *Removed) fields(f *codec.Fields) {
	codec.String(f, 1, &e.By)
	codec.String(f, 2, &e.Reason)
	f.Bool(3, &e.Withdrawn)
	describeMessageID(f, 4, &e.MergedInto)
}

// fields encodes or decodes the event.
func (e *Bounced) fields(f *codec.Fields) {
	codec.String(f, 1, &e.By)
	codec.String(f, 2, &e.Reason)
	codec.Message(f, 3, &e.BounceLink, describeBounceLink)
	f.Uint32s(4, &e.Recipients)
}

// fields encodes or decodes the event.
func (e *Rerouted) fields(f *codec.Fields) {
	codec.String(f, 1, &e.By)
	codec.Strings(f, 2, &e.Hosts)
	codec.String(f, 3, &e.Reason)
	f.Uint32s(4, &e.Recipients)
}

// fields encodes or decodes the event.
func (e *Pruned) fields(f *codec.Fields) { f.Uint32(1, &e.Day) }

// fields encodes or decodes the event.
func (e *Discarded) fields(f *codec.Fields) {
	f.Time(1, &e.Before)
	f.Bool(2, &e.Failed)
}

// fields encodes or decodes the event.
func (e *Swept) fields(f *codec.Fields) { describeMessageIDs(f, 1, &e.IDs) }

// fields encodes or decodes the event.
func (e *Renewed) fields(f *codec.Fields) {
	codec.Message(f, 1, &e.Submitter, DescribeSubmitter)
}

// fields encodes or decodes the event.
func (e *Suspended) fields(f *codec.Fields) {
	codec.String(f, 1, &e.By)
	f.Time(2, &e.Backup)
}

// fields encodes or decodes the event.
func (e *Resumed) fields(f *codec.Fields) {
	codec.String(f, 1, &e.By)
	codec.String(f, 2, &e.Reason)
}

// fields encodes or decodes the event.
func (e *EntrySet) fields(f *codec.Fields) {
	codec.String(f, 1, &e.Key)
	codec.String(f, 2, &e.Value)
	f.Time(3, &e.Until)
	codec.String(f, 4, &e.By)
	codec.String(f, 5, &e.Reason)
	codec.Enum(f, 6, &e.Budget, BudgetExempt)
	codec.String(f, 7, &e.Replaces)
	f.Time(8, &e.OriginalTime)
	f.Uint64(9, &e.FenceIndex)
}

// fields encodes or decodes the event.
func (*EntriesFenced) fields(*codec.Fields) {}

// fields encodes or decodes the event.
func (e *EntryDeleted) fields(f *codec.Fields) {
	codec.String(f, 1, &e.Key)
	f.Time(2, &e.Until)
	codec.String(f, 3, &e.By)
	codec.String(f, 4, &e.Reason)
}

// fields encodes or decodes the event.
func (e *Edited) fields(f *codec.Fields) {
	codec.String(f, 1, &e.By)
	codec.String(f, 2, &e.Reason)
	f.Uint32s(3, &e.Drop)
	codec.List(f, 4, &e.Add, describeAddition)
	f.Uint32(5, &e.ExpectedCount)
	f.Bool(6, &e.Removal)
}

// fields encodes or decodes the event.
func (e *BounceReceived) fields(f *codec.Fields) {
	f.Uint32(1, &e.Recipient)
	codec.Message(f, 2, &e.Reply, DescribeReply)
	codec.String(f, 3, &e.FinalAddress)
	codec.Message(f, 4, &e.Source, describeFeedbackSource)
}

// fields encodes or decodes the event.
func (e *ComplaintReceived) fields(f *codec.Fields) {
	f.Uint32s(1, &e.Recipients)
	codec.String(f, 2, &e.Type)
	codec.Message(f, 3, &e.Source, describeFeedbackSource)
}

// describeFeedbackSource encodes or decodes a FeedbackSource.
func describeFeedbackSource(f *codec.Fields, s *FeedbackSource) {
	codec.String(f, 1, &s.Reporter)
	codec.String(f, 2, &s.IP)
}

// DescribeProcess encodes or decodes a Process.
func DescribeProcess(f *codec.Fields, p *Process) {
	codec.String(f, 1, &p.Node)
	f.Fixed64(2, &p.Boot)
}

// DescribeSubmitter encodes or decodes a Submitter.
func DescribeSubmitter(f *codec.Fields, s *Submitter) {
	codec.Message(f, 1, &s.Process, DescribeProcess)
	f.Uint64(2, &s.Seq)
}

// describeClient encodes or decodes a Client.
func describeClient(f *codec.Fields, c *Client) {
	codec.String(f, 1, &c.IP)
	codec.String(f, 2, &c.Name)
	codec.String(f, 3, &c.Helo)
	codec.String(f, 4, &c.Login)
	codec.String(f, 5, &c.Listener)
	codec.String(f, 6, &c.Protocol)
	codec.String(f, 7, &c.TLS)
	codec.String(f, 8, &c.Credential)
}

// describeHeaderEdit encodes or decodes a header edit.
func describeHeaderEdit(f *codec.Fields, e *mail.HeaderEdit) {
	f.Uint32(1, &e.Offset)
	f.Uint32(2, &e.RemoveLength)
	codec.String(f, 3, &e.RemovePrefix)
	codec.String(f, 4, &e.Insert)
}

// describePolicyAction encodes or decodes a PolicyAction.
func describePolicyAction(f *codec.Fields, t *PolicyAction) {
	f.Uint32s(1, &t.Recipients)
	codec.Message(f, 2, &t.Handling, DescribeHandling)
	f.Bool(3, &t.Hold)
	codec.String(f, 4, &t.Rule)
}

// describeTrace encodes or decodes a Trace.
func describeTrace(f *codec.Fields, t *Trace) {
	f.Array(1, t.TraceID[:])
	f.Array(2, t.SpanID[:])
	f.Byte(3, &t.Flags)
}

// describeAttempt encodes or decodes an Attempt.
func describeAttempt(f *codec.Fields, a *Attempt) {
	f.Uint32(1, &a.Number)
	codec.String(f, 2, &a.Node)
	codec.String(f, 3, &a.Router)
	codec.String(f, 4, &a.Transport)
	codec.String(f, 5, &a.Host)
	codec.String(f, 6, &a.IP)
	codec.String(f, 7, &a.TLS)
	codec.Message(f, 8, &a.Reply, DescribeReply)
	f.Duration(9, &a.Duration)
	codec.String(f, 10, &a.Remark)
}

// DescribeReply encodes or decodes an SMTP reply.
func DescribeReply(f *codec.Fields, r *mail.Reply) {
	f.Int(1, &r.Code)
	codec.String(f, 2, &r.Enhanced)
	codec.String(f, 3, &r.Text)
}

// describeEnvelope encodes or decodes an envelope.
func describeEnvelope(f *codec.Fields, e *mail.Envelope) {
	codec.Message(f, 1, &e.From, describeAddress)
	codec.List(f, 2, &e.Recipients, DescribeRecipient)
	codec.Enum(f, 3, &e.Return, mail.ReturnFull)
	codec.String(f, 4, &e.EnvID)
	f.Bool(5, &e.EightBit)
	f.Bool(6, &e.UTF8)
	f.Bool(7, &e.RequireTLS)
	f.Bool(8, &e.TLSOptional)
	describePriority(f, 9, &e.Priority)
	codec.Message(f, 10, &e.DeliverBy, describeDeliverBy)
}

// describeDeliverBy encodes or decodes a DELIVERBY parameter.
func describeDeliverBy(f *codec.Fields, d *mail.DeliverBy) {
	f.Time(1, &d.At)
	f.Bool(2, &d.Return)
	f.Bool(3, &d.Trace)
}

// describePriority encodes or decodes a priority as a protobuf sint32.
func describePriority(f *codec.Fields, n protowire.Number, p *mail.Priority) {
	zigzag := byte(2 * *p) // zigzag encoding: 0, -1, 1, -2 become 0, 1, 2, 3
	if *p < 0 {
		zigzag = byte(-2**p - 1)
	}
	codec.Enum(f, n, &zigzag, byte(2*mail.HighestPriority))
	if !f.IsDecoding() {
		return
	}
	*p = mail.Priority(zigzag / 2)
	if zigzag%2 == 1 {
		*p = -*p - 1
	}
}

// DescribeRecipient encodes or decodes a recipient.
func DescribeRecipient(f *codec.Fields, r *mail.Recipient) {
	describeForwardPath(f, r)
	f.Bool(6, &r.Copy)
}

// describeForwardPath encodes or decodes the fields 1 to 3 of a recipient: its address and DSN parameters.
func describeForwardPath(f *codec.Fields, r *mail.Recipient) {
	codec.Message(f, 1, &r.Address, describeAddress)
	codec.Enum(f, 2, &r.Notify, mail.NotifyNever|mail.NotifySuccess|mail.NotifyFailure|mail.NotifyDelay)
	codec.String(f, 3, &r.Original)
}

// describeChild encodes or decodes a Child.
func describeChild(f *codec.Fields, c *Child) {
	describeForwardPath(f, &c.Recipient)
	codec.String(f, 4, &c.Item)
	f.Bool(5, &c.SkipHandling)
	f.Bool(6, &c.Copy)
}

// describeAddition encodes or decodes an Addition.
func describeAddition(f *codec.Fields, a *Addition) {
	describeForwardPath(f, &a.Recipient)
	f.Uint32(4, &a.Replaces)
	f.Bool(6, &a.Copy)
}

// DescribeHandling encodes or decodes the delivery settings from rules and routers.
func DescribeHandling(f *codec.Fields, h *mail.Handling) {
	hasErrorsTo := h.ErrorsTo != nil
	f.Bool(1, &hasErrorsTo)
	if f.IsDecoding() && hasErrorsTo {
		h.ErrorsTo = new(mail.Address)
	}
	if hasErrorsTo {
		codec.Message(f, 2, h.ErrorsTo, describeAddress)
	}
	codec.Strings(f, 3, &h.Add)
	codec.Strings(f, 4, &h.Remove)
	codec.String(f, 5, &h.Data)
	codec.List(f, 6, (*[]mail.Var)(&h.Vars), describeVar)
}

// describeApplication encodes or decodes an Application.
func describeApplication(f *codec.Fields, a *Application) {
	codec.String(f, 1, &a.Name)
	f.Array(2, a.RequestHash[:])
	f.Duration(3, &a.KeyRetention)
	codec.List(f, 4, (*[]mail.Var)(&a.Tags), describeVar)
	f.Bool(5, &a.Budgeted)
}

// describeVar encodes or decodes a named variable.
func describeVar(f *codec.Fields, v *mail.Var) {
	codec.String(f, 1, &v.Name)
	codec.String(f, 2, &v.Text)
}

// describeAddress encodes or decodes an address.
func describeAddress(f *codec.Fields, a *mail.Address) {
	codec.String(f, 1, &a.Local)
	codec.String(f, 2, &a.Domain)
}
