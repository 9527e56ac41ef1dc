package smtp

import (
	"errors"
	"strings"

	gosmtp "github.com/emersion/go-smtp"

	"quorumta/mail"
	"quorumta/mail/submission"
	"quorumta/policy"
	"quorumta/policy/filter"
	"quorumta/smtp/wire"
)

// This file has the filter callbacks that precede the content, and the envelope changes that filters request.

// filterRecipient passes a recipient to the filters that check recipients at RCPT. It returns the SMTP reply
// if one rejects it or fails.
func (s *session) filterRecipient(to mail.Recipient, input *policy.Input) error {
	var d policy.Decision
	chain, err := s.filterChain(s.tx)
	if err == nil && len(chain) > 0 {
		d, err = chain.Rcpt(s.tracedContext(), s.filterMail(s.tx), input, to)
	}
	if err == nil && d.Verdict != "" {
		err = normalizeDecision(stageRcpt, &d)
	}
	var rejected *rejection
	switch {
	case err != nil:
		rejected = s.stageFailure(stageFilters, err)
	case d.Verdict == "":
		return nil
	default:
		rejected = s.rejectByRule(stageFilters, &d, to.Address.String())
	}
	s.server.metrics.countRejection(s.conn.Context(), rejected.reason)
	return rejected.SMTPError
}

// notifyFiltersOfRejection reports a rejected recipient to the filters that subscribe to rejections. Their
// response is ignored.
func (s *session) notifyFiltersOfRejection(to mail.Recipient, input *policy.Input, cause error) {
	reply, ok := errors.AsType[*gosmtp.SMTPError](cause)
	chain, err := s.filterChain(s.tx)
	if err == nil && ok && len(chain) > 0 {
		err = chain.NotifyRejected(s.tracedContext(), s.filterMail(s.tx), input, to, fromSMTPError(reply))
	}
	if err != nil {
		s.server.o.Log.Debug("failed to notify a filter of a rejected recipient", "client", s.client.IP, "error", err)
	}
}

// Unknown implements wire.Session by passing an unknown command to the filters. If no filter decides, the
// client gets the default reply.
func (s *session) Unknown(command string) error {
	if arg, ok := strings.CutPrefix(command, submission.QueueFileCommand+" "); ok && s.tx != nil && s.endpoint.commandSettings(s.state).QueueFiles {
		return s.tx.handleQueueFileCommand(arg)
	}
	if s.tx == nil {
		s.tx = &transaction{policy: s.endpoint.policy()}
		s.tx.lookups = s.newQueryCache(s.tx.policy)
		defer func() { s.tx = nil }()
	}
	var d policy.Decision
	chain, err := s.filterChain(s.tx)
	if err == nil && len(chain) > 0 {
		d, err = chain.UnknownCommand(s.conn.Context(), s.filterMail(s.tx), s.policyVariables(mail.Address{}), command)
	}
	if err == nil && d.Verdict != "" {
		err = normalizeDecision(stageFilters, &d)
	}
	if err != nil {
		s.server.o.Log.Debug("failed to notify a filter of an unknown command", "client", s.client.IP, "error", err)
	}
	if err != nil || d.Verdict == "" {
		return nil
	}
	defer func() { s.state.rejectedBy = "" }() // this reply rejects no mail
	return s.rejectByRule(stageFilters, &d, "").SMTPError
}

// addedRecipients returns the recipients that filters added, with their ESMTP parameters.
func (s *session) addedRecipients(f *filter.Finding) []mail.Recipient {
	list := make([]mail.Recipient, len(f.AddRcpt))
	for i, a := range f.AddRcpt {
		list[i].Address = a
		opts, rejected := wire.ParseRcptParameters(f.Parameters.Rcpt[a], wire.Offers{})
		if rejected != nil {
			s.logInvalidParameters(f.Parameters.Rcpt[a], rejected)
			continue
		}
		list[i] = newRecipient(a, opts)
	}
	return list
}

// replaceSender applies the sender and the MAIL parameters that a filter requested.
func (s *session) replaceSender(t *transaction, f *filter.Finding) {
	t.envelope.From = *f.Sender
	opts, _, rejected := wire.ParseMailParameters(f.Parameters.Mail, wire.Offers{}, s.server.o.Now())
	if rejected != nil {
		s.logInvalidParameters(f.Parameters.Mail, rejected)
		return
	}
	if opts.Return != "" {
		t.envelope.Return = wire.ConvertReturn(opts.Return)
	}
	if opts.EnvelopeID != "" {
		t.envelope.EnvID = opts.EnvelopeID
	}
}

// logInvalidParameters warns that a filter supplied invalid ESMTP parameters. The address is used without
// them.
func (s *session) logInvalidParameters(parameters string, cause *gosmtp.SMTPError) {
	s.server.o.Log.Warn("ignoring invalid ESMTP parameters from a filter", "parameters", parameters, "error", cause.Message)
}
