package smtp

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"quorumta/internal/policy/submission"
	"quorumta/mail"
	fields "quorumta/mail/header"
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
	// Command applies to local accounts.
	Command submission.Command
	submission.Rules
}

// submissionRules returns the rules that complete a client's mail, or nil if its mail is relayed.
func (p *port) submissionRules(client netip.Addr) *submission.Rules {
	s := p.Submission
	if s == nil || p.isInNetwork(client, p.Own.Strict) {
		return nil
	}
	envelope := s.From == "" || p.policy().Env.In(client, s.From)
	header := envelope
	if s.HeadersFrom != "" {
		header = p.policy().Env.In(client, s.HeadersFrom)
	}
	switch {
	case envelope && header:
		return &s.Rules
	case !envelope && !header:
		return nil
	}
	rules := s.Rules
	rules.EnvelopeOnly = envelope
	rules.HeaderOnly = header
	return &rules
}

// commandSettings returns the settings for a client's local account, or the zero value if it has none.
func (p *port) commandSettings(client *connState) submission.Command {
	if p.Submission == nil {
		return submission.Command{}
	}
	return p.Submission.Command.For(client.account)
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
	if address != "" && s.port.commandSettings(s.state).OwnSender {
		return s.accountAddress().String()
	}
	return s.submission.Sender(address)
}

// qualifyRecipient completes an envelope recipient of a submission.
func (s *session) qualifyRecipient(address string) string {
	if s.submission == nil {
		return address
	}
	return s.submission.Recipient(address)
}

// hideClient removes the "from" clause from our Received header if HideClient is set.
func (s *session) hideClient(received []byte) []byte {
	if s.submission == nil || !s.submission.HideClient {
		return received
	}
	_, rest, _ := bytes.Cut(received, []byte("\r\n\tby "))
	return append([]byte("Received: by "), rest...)
}

// completeHeader applies the submission edits to m before filters and rules read its header.
func (s *session) completeHeader(m *Mail) error {
	if s.submission == nil {
		return nil
	}
	if s.tx.completed == nil { // the header did not fit in the first chunk
		h, err := m.Header()
		if err == nil {
			err = s.computeSubmissionEdits(h)
		}
		if err != nil {
			return fmt.Errorf("cannot add the missing headers to the submitted message: %w", err)
		}
	}
	m.setEdits(s.tx.completed)
	return nil
}

// computeSubmissionEdits stores in the transaction the edits that complete the header h.
func (s *session) computeSubmissionEdits(h fields.Header) error {
	rules := *s.submission
	rules.Bare = rules.Bare || (rules.HeaderOnly && h.Get("From") != "" && s.tx.hasOnlyRecipientsIn(s.port.Submission.UnqualifiedFor))
	completed := s.port.commandSettings(s.state).Header(rules.Header(h, s.submissionOrigin()), s.accountAddress())
	edits, err := s.diffHeader(h, completed)
	s.tx.completed = append([]mail.HeaderEdit{}, edits...)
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

// completeHeaderEarly computes the submission edits if head contains the whole header. Priority rules and
// streaming filters need them while the content is still arriving.
func (s *session) completeHeaderEarly(t *transaction, head []byte, headerComplete bool) error {
	if s.submission == nil || !headerComplete {
		return nil
	}
	h, err := readHeader(bytes.NewReader(head))
	if err == nil {
		err = s.computeSubmissionEdits(h)
	}
	if err != nil {
		return s.stageFailure(stageContent, fmt.Errorf("cannot add the missing headers to the submitted message: %w", err))
	}
	return nil
}

// withCompletedHeader returns head, the start of the content, with the submission edits applied.
func (t *transaction) withCompletedHeader(head []byte) []byte {
	if len(t.completed) == 0 {
		return head
	}
	var b bytes.Buffer
	_, _ = b.ReadFrom(fields.Edited(bytes.NewReader(head), t.completed)) // reads from memory
	return b.Bytes()
}

// submissionOrigin returns the sender, time and a random ID with which missing headers are filled in.
func (s *session) submissionOrigin() submission.Origin {
	return submission.Origin{From: s.tx.originalSender, ID: strings.ToLower(rand.Text()), At: s.server.o.Now(), UTF8: s.tx.envelope.UTF8}
}

// unedited returns a copy of m with the header as the client sent it.
func (m *Mail) unedited() *Mail {
	as := *m
	as.setEdits(nil)
	return &as
}

// addedMessageID returns the Message-ID that edits add, or "".
func addedMessageID(edits []mail.HeaderEdit) string {
	for _, e := range edits {
		for _, line := range e.Lines() {
			if id, ok := strings.CutPrefix(line, "+Message-ID: "); ok {
				return id
			}
		}
	}
	return ""
}
