package smtp

import (
	gosmtp "github.com/emersion/go-smtp"

	"quorumta/internal/policy"
	"quorumta/internal/policy/filter"
	"quorumta/mail"
	"quorumta/smtp/wire/parameter"
)

// What filters are told before the content comes, and what they say of parameters.

// welcome asks those filters about a recipient that want to know before the content comes.
func (s *session) welcome(to mail.Recipient, facts *policy.Facts) error {
	var d policy.Decision
	chain, err := s.chain(s.tx)
	if err == nil && len(chain) > 0 {
		d, err = chain.Rcpt(s.conn.Context(), s.shown(s.tx), facts, to)
	}
	if err == nil && d.Do != "" {
		err = complete(stageRcpt, &d)
	}
	var refused *refusedBy
	switch {
	case err != nil:
		refused = s.undecided(stageFilters, err)
	case d.Do == "":
		return nil
	default:
		refused = s.refuse(stageFilters, &d, to.Address.String())
	}
	s.server.metrics.Refused(s.conn.Context(), refused.reason)
	return refused.SMTPError
}

// unwelcome tells those filters of a recipient whom we have refused that want to know. What they say to
// that changes nothing.
func (s *session) unwelcome(to mail.Recipient, facts *policy.Facts, why error) {
	told, ok := why.(*gosmtp.SMTPError)
	chain, err := s.chain(s.tx)
	if err == nil && ok && len(chain) > 0 {
		err = chain.Refused(s.conn.Context(), s.shown(s.tx), facts, to, replyOf(told))
	}
	if err != nil {
		s.server.o.Log.Debug("failed to notify a filter of a rejected recipient", "client", s.client.IP, "error", err)
	}
}

// Unknown implements wire.Hearer. Without an answer of a filter the client hears what it would without
// filters.
func (s *session) Unknown(command string) error {
	if s.tx == nil {
		s.tx = &transaction{policy: s.server.policy.Load()}
		s.tx.inquiry = s.inquire(s.tx.policy)
		defer func() { s.tx = nil }()
	}
	var d policy.Decision
	chain, err := s.chain(s.tx)
	if err == nil && len(chain) > 0 {
		d, err = chain.Unknown(s.conn.Context(), s.shown(s.tx), s.facts(mail.Address{}), command)
	}
	if err == nil && d.Do != "" {
		err = complete(stageFilters, &d)
	}
	if err != nil {
		s.server.o.Log.Debug("failed to notify a filter of an unknown command", "client", s.client.IP, "error", err)
	}
	if err != nil || d.Do == "" {
		return nil
	}
	defer func() { s.visit.refusedBy = "" }() // no mail is refused by it
	return s.refuse(stageFilters, &d, "").SMTPError
}

// added are the recipients whom filters add, with the parameters that these give them.
func (s *session) added(f *filter.Finding) []mail.Recipient {
	list := make([]mail.Recipient, len(f.AddRcpt))
	for i, a := range f.AddRcpt {
		list[i].Address = a
		opts, refused := parameter.Rcpt(f.Parameters.Rcpt[a], parameter.Offers{})
		if refused != nil {
			s.misread(f.Parameters.Rcpt[a], refused)
			continue
		}
		list[i] = recipient(a, opts)
	}
	return list
}

// replaced gives a transaction the sender that filters want, with its parameters.
func (s *session) replaced(t *transaction, f *filter.Finding) {
	t.envelope.From = *f.Sender
	opts, _, refused := parameter.Mail(f.Parameters.Mail, parameter.Offers{}, s.server.o.Now())
	if refused != nil {
		s.misread(f.Parameters.Mail, refused)
		return
	}
	if opts.Return != "" {
		t.envelope.Return = parameter.Return(opts.Return)
	}
	if opts.EnvelopeID != "" {
		t.envelope.EnvID = opts.EnvelopeID
	}
}

// misread tells of parameters that a filter gives, and nobody understands: an address counts without
// them.
func (s *session) misread(parameters string, why *gosmtp.SMTPError) {
	s.server.o.Log.Warn("ignoring invalid ESMTP parameters from a filter", "parameters", parameters, "error", why.Message)
}
