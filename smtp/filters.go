package smtp

import (
	"crypto/rand"
	"fmt"
	"io"
	"strings"

	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/filter"
	"quorumta/queue/event"
	"quorumta/smtp/rules"
)

// filterChain returns the filters that apply to the transaction. It caches the result in t.
func (s *session) filterChain(t *transaction) (filter.Chain, error) {
	if t.filters != nil {
		return t.filters, nil
	}
	s.state.filters.Retain(t.policy.Inspection.Filters)
	if len(t.policy.Inspection.Filters) == 0 {
		return nil, nil
	}
	chosen := filter.Chain{}
	input := s.policyVariables(mail.Address{})
	for _, f := range t.policy.Inspection.Filters {
		if f.PerRecipient { // its condition is evaluated per recipient
			chosen = append(chosen, f)
			continue
		}
		matches, err := f.If.Eval(input)
		if err != nil && !f.FailOpen {
			return nil, fmt.Errorf("filter %s: %w", f.Name, err)
		}
		if matches && err == nil {
			f.If = nil
			chosen = append(chosen, f)
		}
	}
	t.filters = chosen
	return chosen, nil
}

// filterMail returns the description of the transaction that is passed to filters.
func (s *session) filterMail(t *transaction) *filter.Mail {
	if t.mail == nil {
		name, failed := s.clientNameForFilters(t.filters)
		c := s.connectionInfo()
		t.mail = &filter.Mail{
			Client: filter.Client{
				IP: s.state.addr, Port: s.state.port, Server: s.state.server, Name: name,
				Helo: s.client.Helo, Login: s.client.Login, Listener: s.client.Listener,
				TLS: c.TLS, Cipher: c.Cipher, Mechanism: c.Mechanism, Certificate: s.certificate, Issuer: c.Issuer, Hostname: s.server.o.Hostname,
				NameFailed: failed,
			},
			ID: strings.ToLower(rand.Text()[:16]), AuthParameter: c.AuthParameter, Session: &s.state.filters,
		}
	}
	t.mail.Envelope = t.envelope
	return t.mail
}

// connectionInfo returns the connection details that are passed to filters and policy services.
func (s *session) connectionInfo() policy.Connection {
	version, _, _ := strings.Cut(s.client.TLS, " TLS_")
	c := policy.Connection{
		Port: s.state.port, Server: s.state.server, UsedHELO: !s.extended, TLS: strings.ReplaceAll(version, "TLS ", "TLSv"), Cipher: s.cipher,
	}
	if s.client.Login != "" {
		c.Mechanism = s.conn.Mechanism()
	}
	if s.tx != nil {
		c.AuthParameter = s.conn.ExtraMailOptions().Author
	}
	if state := s.conn.TLS(); state != nil && len(state.PeerCertificates) > 0 {
		leaf := state.PeerCertificates[0]
		c.Fingerprint = certificateFingerprint(leaf.Raw)
		c.Key = certificateFingerprint(leaf.RawSubjectPublicKeyInfo)
		if s.certificate != "" {
			c.Issuer = leaf.Issuer.CommonName
		}
	}
	return c
}

// finishFilters waits for the filters and applies their verdict and changes. It adds their results to the
// policy variables for content rules.
func (s *session) finishFilters(t *transaction, a *inboundStream, m *StageInput) error {
	if a.Filters == nil {
		return nil
	}
	if a.DelayFilters {
		content, err := m.Content()
		if err == nil {
			_, err = io.Copy(a.Filters, struct{ io.Reader }{content})
		}
		if err != nil {
			return s.stageFailure(stageFilters, err)
		}
	}
	found, err := a.Filters.Finish(t.trace.ctx, m.Content)
	if err != nil {
		return s.stageFailure(stageFilters, err)
	}
	for name, err := range found.Skipped {
		s.server.o.Log.WarnContext(t.trace.ctx, "filter failed and was skipped", "filter", name, "client", s.client.IP, "error", err)
	}
	s.recordFilterInputs(t, found)
	m.Input.Content.Filters = map[string]policy.FilterResult{}
	for name, f := range found.ByFilter {
		m.Input.Content.Filters[name] = policy.FilterResult{Score: f.Score, Found: f.Found}
		if f.Score != 0 || f.Found != "" {
			t.found = append(t.found, strings.TrimSpace(fmt.Sprintf("%s: %.1f %s", name, f.Score, f.Found)))
		}
	}
	if err := s.applyFilterVerdict(t, &found.Combined.Decision); err != nil {
		return err
	}
	if err := s.applyFilterChanges(t, a, m, &found.Combined); err != nil {
		return s.stageFailure(stageFilters, err)
	}
	t.discards.dropFiltered(found)
	if len(t.envelope.Recipients) == 0 {
		return errDiscarded
	}
	return nil
}

// applyFilterVerdict applies a filter's decision. It returns a rejection, errDiscarded, or nil if the message
// proceeds.
func (s *session) applyFilterVerdict(t *transaction, d *policy.Decision) error {
	if d.Verdict == "" {
		return nil
	}
	if err := normalizeDecision(stageContent, d); err != nil {
		return s.stageFailure(stageFilters, err)
	}
	s.server.metrics.countVerdict(s.tracedContext(), stageFilters, d.Verdict)
	switch d.Verdict {
	case policy.Reject, policy.Defer:
		return s.rejectByRule(stageFilters, d, formatRecipients(t.envelope.Recipients))
	case policy.Discard:
		return t.discardMessage(d.Rule)
	case policy.Hold:
		t.addRule(d.Rule)
		t.actions.List = append(t.actions.List, event.PolicyAction{Rule: d.Rule, Hold: true})
	}
	return nil
}

// applyFilterChanges applies the envelope, header and body changes that filters requested.
func (s *session) applyFilterChanges(t *transaction, a *inboundStream, m *StageInput, f *filter.Finding) error {
	if f.Sender != nil {
		s.replaceSender(t, f)
		m.Input.Sender = *f.Sender
	}
	if len(f.RemoveRcpt)+len(f.AddRcpt) > 0 {
		msg := rules.Message{Recipients: t.envelope.Recipients, PolicyActions: t.actions.List}.WithRecipientChanges(f.RemoveRcpt, s.addedRecipients(f))
		t.envelope.Recipients = msg.Recipients
		t.actions.List = msg.PolicyActions
	}
	if len(f.Edits) > 0 {
		h, err := m.Header()
		if err != nil {
			return err
		}
		h, above := filter.ApplyEdits(h, f.Edits)
		for _, field := range h[:above] {
			t.fieldsAboveReceived += string(field)
		}
		err = s.rewriteHeader(m, h)
		if err != nil {
			return err
		}
	}
	if f.Body == nil {
		return nil
	}
	if t.senderAuth != nil { // verify signatures against the original body
		if _, err := t.senderAuth.Results(); err != nil {
			return err
		}
	}
	head, err := m.originalHeader()
	if err != nil {
		return err
	}
	body, err := f.Body()
	if err != nil {
		return fmt.Errorf("cannot read the replacement body: %w", err)
	}
	size, eightBit, err := a.Replace(head, body)
	t.header.markReplaced()
	t.size = size
	t.envelope.EightBit = t.envelope.EightBit || eightBit
	return err
}
