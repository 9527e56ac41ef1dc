package smtp

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/mail/submission"
)

// Submission configures the completion of messages that a listener's clients compose rather than relay.
type Submission struct {
	// From names the network of those clients; "" means all.
	From string
	// HeadersFrom names the network of the clients whose headers are completed; "" means those of From.
	HeadersFrom string
	// UnqualifiedFor lists the recipient domains for which header addresses are left unchanged, if the client is
	// only in HeadersFrom.
	UnqualifiedFor []string
	// KeepBlindCopies keeps Bcc in the mail of our own clients, whether or not they are in From.
	KeepBlindCopies bool
	// Command applies to local accounts.
	Command submission.CommandSettings
	submission.Rules
}

// submissionRules returns the rules that complete a client's mail, or nil if its mail is relayed. declared says that
// the client belongs to a declared application.
func (p *endpoint) submissionRules(client netip.Addr, declared bool) *submission.Rules {
	s := p.Submission
	switch {
	case (s == nil && !declared) || p.isInNetwork(client, p.Options.Strict):
		return nil
	case s == nil:
		return &submission.Rules{Domain: p.server.o.Hostname, Remove: submission.BlindCopyFields()}
	case declared:
		return &s.Rules
	}
	completesEnvelope := s.From == "" || p.policy().Env.InNetwork(client, s.From)
	completesHeader := completesEnvelope
	if s.HeadersFrom != "" {
		completesHeader = p.policy().Env.InNetwork(client, s.HeadersFrom)
	}
	switch {
	case completesEnvelope && completesHeader:
		return &s.Rules
	case !completesEnvelope && !completesHeader:
		return nil
	}
	rules := s.Rules
	rules.EnvelopeOnly = completesEnvelope
	rules.HeaderOnly = completesHeader
	return &rules
}

// headerRules returns the rules for the header of the client's messages, or nil if it is left as it is.
func (s *session) headerRules() *submission.Rules {
	p := s.endpoint
	switch {
	case s.submission != nil:
		return s.submission
	case p.Submission != nil && p.Submission.KeepBlindCopies, !s.IsOwnClient(), p.isInNetwork(s.state.addr, p.Options.Strict):
		return nil
	}
	return &submission.Rules{EnvelopeOnly: true, Remove: submission.BlindCopyFields()}
}

// commandSettings returns the settings for a client's local account, or the zero value if it has none.
func (p *endpoint) commandSettings(client *connState) submission.CommandSettings {
	if p.Submission == nil {
		return submission.CommandSettings{}
	}
	return p.Submission.Command.ForAccount(client.account)
}

// accountAddress returns the address of the client's local account. s.submission must not be nil.
func (s *session) accountAddress() mail.Address {
	return mail.Address{Local: s.state.account, Domain: s.submission.Domain}
}

// qualifySender completes the envelope sender of a submission, or replaces it if the account may not choose it.
func (s *session) qualifySender(address string) string {
	if s.submission == nil {
		return address
	}
	if address != "" && s.endpoint.commandSettings(s.state).OwnSender {
		return s.accountAddress().String()
	}
	return s.submission.QualifySender(address)
}

// qualifyRecipient completes an envelope recipient of a submission.
func (s *session) qualifyRecipient(address string) string {
	if s.submission == nil {
		return address
	}
	return s.submission.QualifyRecipient(address)
}

// hideClient removes the "from" clause from our Received header if HideClient is set.
func (s *session) hideClient(received []byte) []byte {
	if s.submission == nil || !s.submission.HideClient {
		return received
	}
	_, rest, _ := bytes.Cut(received, []byte("\r\n\tby "))
	return append([]byte("Received: by "), rest...)
}

// completeHeaderEarly completes a header that has ended in the first chunk. Priority rules and streaming filters need
// the result while the content is still arriving.
func (s *session) completeHeaderEarly(t *transaction) error {
	h := &t.header
	if !h.inMemory() {
		return nil
	}
	if s.submission == nil && (!slices.ContainsFunc(h.original, mayBeBlindCopy) || s.headerRules() == nil) {
		h.completed = true
		return nil
	}
	if err := s.completeHeader(t, slices.Clone(h.original)); err != nil {
		return s.completionFailure(err)
	}
	return nil
}

// completeHeaderLate completes any other header, once the whole message has arrived.
func (s *session) completeHeaderLate(t *transaction, m *StageInput) error {
	if !s.awaitsCompletion(t) {
		return nil
	}
	h, err := m.Header()
	if s.submission == nil && errors.Is(err, header.ErrTooLong) {
		return nil // a script has sent text without a header
	}
	if err == nil {
		err = s.completeHeader(t, h)
	}
	if err != nil {
		return s.completionFailure(err)
	}
	return nil
}

// awaitsCompletion reports whether submission rules have yet to be applied to the header.
func (s *session) awaitsCompletion(t *transaction) bool {
	return !t.header.completed && s.headerRules() != nil
}

// completionFailure returns the rejection of a message whose header cannot be completed.
func (s *session) completionFailure(err error) error {
	return s.stageFailure(stageContent, fmt.Errorf("cannot add the missing headers to the submitted message: %w", err))
}

// mayBeBlindCopy reports whether f begins like a Bcc or Resent-Bcc field.
func mayBeBlindCopy(f header.Field) bool {
	for _, name := range submission.BlindCopyFields() {
		if len(f) > len(name) && strings.EqualFold(string(f[:len(name)]), name) {
			return true
		}
	}
	return false
}

// completeHeader applies the submission rules to h, the client's header, and records the edits in t.
func (s *session) completeHeader(t *transaction, h header.Header) error {
	rules := *s.headerRules()
	rules.LeaveUnqualified = rules.LeaveUnqualified || (rules.HeaderOnly && h.Get("From") != "" && t.hasOnlyRecipientsIn(s.endpoint.Submission.UnqualifiedFor))
	completed := completeForEntry(s, rules, h)
	if s.submission != nil {
		completed = s.endpoint.commandSettings(s.state).AdjustSenderField(completed, s.accountAddress())
	}
	edits, err := s.diffHeader(h, completed)
	t.header.setEdits(edits)
	t.header.completed = true
	return err
}

// hasOnlyRecipientsIn reports whether there are recipients, and all of them are in the given domains.
func (t *transaction) hasOnlyRecipientsIn(domains []string) bool {
	for i := range t.envelope.Recipients {
		domain := t.envelope.Recipients[i].Address.Domain
		if !slices.ContainsFunc(domains, func(d string) bool { return strings.EqualFold(d, domain) }) {
			return false
		}
	}
	return len(t.envelope.Recipients) > 0
}

// submissionOrigin returns the envelope, time and a random ID with which the header is completed.
func (s *session) submissionOrigin() submission.Origin {
	return submission.Origin{
		From: s.tx.originalSender, Recipients: s.tx.recorded.givenRecipients,
		ID: strings.ToLower(rand.Text()), At: s.server.o.Now(), UTF8: s.tx.envelope.UTF8,
	}
}
