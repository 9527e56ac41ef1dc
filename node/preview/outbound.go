package preview

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"slices"

	"quorumta/admin/api"
	"quorumta/config"
	"quorumta/delivery/outgoing"
	"quorumta/delivery/route"
	"quorumta/mail"
	"quorumta/node/compile"
	"quorumta/policy"
	"quorumta/policy/rewrite"
	"quorumta/smtp"
)

// prepareOutbound applies the outbound rules to a recipient that was routed by d, and adds the results to apiRoute
// and f. It examines the header only if the configurations differ in the rules that read it, because the header
// of most mail is no longer stored.
func (s *configReplayer) prepareOutbound(ctx context.Context, p *smtp.ReplayResult, q *route.Request, d *route.Decision, apiRoute *api.RecipientRoute, f *recipientOutcome) {
	input := *q.Input
	input.Data = cmp.Or(d.Handling.Data, input.Data)
	l := outgoing.Input{
		PolicyInput: s.routers.VariablesFor(d.Router, &input), From: p.Sender, Now: s.mail.At, Transport: d.Target.Transport, UTF8: s.mail.UTF8(),
		Forwarded: len(q.Ancestors) > 0 && q.Ancestors[len(q.Ancestors)-1].Address != input.Rcpt,
		FinalDelivery: slices.ContainsFunc(s.config.File.Transports, func(t config.Transport) bool {
			return t.Name == d.Target.Transport && t.SMTP == nil
		}),
	}
	l.Untrusted = func() bool { return compile.IsUntrusted(s.config.SMTP.Policy.Clients, &input) }
	if s.mail.history != nil {
		l.ID = s.mail.history.Records[0].ID
	}
	if d.Handling.ErrorsTo != nil {
		l.From = *d.Handling.ErrorsTo
	}
	from, err := s.config.Outgoing.ReturnPath(l)
	if err == nil && from != p.Sender {
		apiRoute.Sender = cmp.Or(from.String(), "<>")
	}
	if err == nil && s.plansHeader {
		err = s.planHeader(ctx, l, apiRoute, f)
	}
	if missing, ok := errors.AsType[*policy.NotRecordedError](err); ok {
		f.uncertainReason = missing.Name
	} else if prepareErr, ok := errors.AsType[*outgoing.PrepareError](err); ok {
		apiRoute.Reply = prepareErr.Reply.String() + ": " + prepareErr.Err.Error()
		f.outboundErr = apiRoute.Reply
	} else if err != nil {
		f.uncertainReason = "a readable header"
	}
}

// rcptCommand starts the entry of api.RecipientRoute.Header that stands for a rewritten recipient.
const rcptCommand = "RCPT TO:"

// planHeader adds the rewritten fields and the signatures of l to apiRoute.
func (s *configReplayer) planHeader(ctx context.Context, l outgoing.Input, apiRoute *api.RecipientRoute, f *recipientOutcome) error {
	l.Content = &lazyReader{open: func() (io.Reader, error) {
		h, complete, err := s.OutboundHeader()
		if !complete && s.changes.affectAny("rewrites") && s.config.Outgoing.Rewrites.ForTransport(l.Transport, true).AppliesTo(rewrite.AllHeaders&^rewrite.From) {
			f.uncertainReason = "the addresses in the header, which rewrite rules need"
		}
		return bytes.NewReader(h.Bytes()), err
	}}
	plan, err := s.config.Outgoing.PlanHeader(ctx, l)
	apiRoute.Header = plan.Rewritten
	apiRoute.Signatures = plan.Signatures
	if err != nil {
		return err
	}
	to := []mail.Recipient{{Address: l.PolicyInput.Rcpt}}
	err = s.config.Outgoing.RewriteRecipients(l.Transport, to, func(int) *policy.Input { return l.PolicyInput }, l.UTF8)
	if to[0].Address != l.PolicyInput.Rcpt {
		apiRoute.Header = append(apiRoute.Header, rcptCommand+"<"+to[0].Address.String()+">")
	}
	return err
}

// lazyReader opens its source on the first Read.
type lazyReader struct {
	open   func() (io.Reader, error)
	source io.Reader
}

// Read implements io.Reader.
func (r *lazyReader) Read(p []byte) (int, error) {
	if r.source == nil {
		source, err := r.open()
		if err != nil {
			return 0, err
		}
		r.source = source
	}
	return r.source.Read(p)
}
