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
	"quorumta/policy"
	"quorumta/policy/rewrite"
	"quorumta/smtp"
	"quorumta/toolchain/compile"
)

// prepareOutbound applies the outbound rules to a recipient that was routed by d, and adds the results to apiRoute
// and outcome. It examines the header only if the configurations differ in the rules that read it, because the header
// of most mail is no longer stored.
func (s *configReplayer) prepareOutbound(
	ctx context.Context, p *smtp.ReplayResult, q *route.Request, d *route.Decision, apiRoute *api.RecipientRoute, outcome *recipientOutcome,
) {
	input := *q.Input
	input.Data = cmp.Or(d.Handling.Data, input.Data)
	outbound := outgoing.Input{
		PolicyInput: s.routers.VariablesFor(d.Router, &input), From: p.Sender, Now: s.mail.At, Transport: d.Target.Transport, UTF8: s.mail.UTF8(),
		Forwarded: len(q.Ancestors) > 0 && q.Ancestors[len(q.Ancestors)-1].Address != input.Rcpt,
		FinalDelivery: slices.ContainsFunc(s.config.File.Transports, func(t config.Transport) bool {
			return t.Name == d.Target.Transport && t.SMTP == nil
		}),
	}
	outbound.Untrusted = func() bool { return compile.IsUntrusted(s.policy.Clients, &input) }
	if s.mail.history != nil {
		outbound.ID = s.mail.history.Records[0].ID
	}
	if d.Handling.ErrorsTo != nil {
		outbound.From = *d.Handling.ErrorsTo
	}
	from, err := s.config.Outgoing.ReturnPath(outbound)
	if err == nil && from != p.Sender {
		apiRoute.Sender = cmp.Or(from.String(), "<>")
	}
	if err == nil && s.plansHeader {
		err = s.planHeader(ctx, outbound, apiRoute, outcome)
	}
	if missing, ok := errors.AsType[*policy.NotRecordedError](err); ok {
		outcome.uncertainReason = missing.Name
	} else if prepareErr, ok := errors.AsType[*outgoing.PrepareError](err); ok {
		apiRoute.Reply = prepareErr.Reply.String() + ": " + prepareErr.Err.Error()
		outcome.outboundErr = apiRoute.Reply
	} else if err != nil {
		outcome.uncertainReason = "a readable header"
	}
}

// rcptCommand starts the entry of api.RecipientRoute.Header that stands for a rewritten recipient.
const rcptCommand = "RCPT TO:"

// planHeader adds the rewritten headers, the signatures and any rewritten recipient of outbound to apiRoute. It marks
// outcome as uncertain if rewrite rules need headers that were not stored.
func (s *configReplayer) planHeader(ctx context.Context, outbound outgoing.Input, apiRoute *api.RecipientRoute, outcome *recipientOutcome) error {
	outbound.Content = &lazyReader{open: func() (io.Reader, error) {
		h, complete, err := s.OutboundHeader()
		if !complete && s.changes.affectAny("rewrites") &&
			s.config.Outgoing.Rewrites.ForTransport(outbound.Transport, true).AppliesTo(rewrite.AllHeaders&^rewrite.From) {
			outcome.uncertainReason = "the addresses in the header, which rewrite rules need"
		}
		return bytes.NewReader(h.Bytes()), err
	}}
	plan, err := s.config.Outgoing.PlanHeader(ctx, outbound)
	apiRoute.Header = plan.Rewritten
	apiRoute.Signatures = plan.Signatures
	if err != nil {
		return err
	}
	to := []mail.Recipient{{Address: outbound.PolicyInput.Rcpt}}
	err = s.config.Outgoing.RewriteRecipients(outbound.Transport, to, func(int) *policy.Input { return outbound.PolicyInput }, outbound.UTF8)
	if to[0].Address != outbound.PolicyInput.Rcpt {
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
