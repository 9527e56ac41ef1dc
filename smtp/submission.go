package smtp

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"fmt"
	"net/netip"
	"strings"

	"quorumta/internal/policy/submission"
	"quorumta/mail"
	fields "quorumta/mail/header"
)

// Submission is about mail that is written by the clients of a listener, and not relayed.
type Submission struct {
	// From names the net of those clients; "" for all.
	From string
	submission.Rules
}

// submitted is what completes a client's mail; nil where that is relayed.
func (p *port) submitted(client netip.Addr) *submission.Rules {
	if p.Submission == nil || p.Submission.From != "" && !p.server.policy.Load().Env.In(client, p.Submission.From) {
		return nil
	}
	return &p.Submission.Rules
}

// wholeSender and wholeRecipient are addresses of the envelope, completed.
func (s *session) wholeSender(address string) string {
	if s.submission == nil {
		return address
	}
	return s.submission.Sender(address)
}

func (s *session) wholeRecipient(address string) string {
	if s.submission == nil {
		return address
	}
	return s.submission.Recipient(address)
}

// hidden is our Received field without the client, where that is not to be known: its name
// and address stand in the first line.
func (s *session) hidden(received []byte) []byte {
	if s.submission == nil || !s.submission.HideClient {
		return received
	}
	_, rest, _ := bytes.Cut(received, []byte("\r\n\tby "))
	return append([]byte("Received: by "), rest...)
}

// completeHeader completes the client's header before anybody looks at it.
func (s *session) completeHeader(m *Mail) error {
	if s.submission == nil {
		return nil
	}
	if s.tx.completed == nil { // it is a long one
		h, err := m.Header()
		if err == nil {
			err = s.complete(h)
		}
		if err != nil {
			return fmt.Errorf("complete the header: %w", err)
		}
	}
	m.change(s.tx.completed)
	return nil
}

// complete finds out what the client's header needs.
func (s *session) complete(h fields.Header) error {
	edits, err := s.edits(h, s.submission.Header(h, s.origin()))
	s.tx.completed = append([]mail.HeaderEdit{}, edits...)
	return err
}

// completeHead does so while the content comes, where head has all of the header: for rules and
// filters that look at it then.
func (s *session) completeHead(t *transaction, head []byte, over bool) error {
	if s.submission == nil || !over {
		return nil
	}
	h, err := fields.Read(bufio.NewReader(bytes.NewReader(head)), mostHeader)
	if err == nil {
		err = s.complete(h)
	}
	if err != nil {
		return s.undecided(stageContent, fmt.Errorf("complete the header: %w", err))
	}
	return nil
}

// whole is the beginning of the content with its header completed.
func (t *transaction) whole(head []byte) []byte {
	if len(t.completed) == 0 {
		return head
	}
	var b bytes.Buffer
	_, _ = b.ReadFrom(fields.Edited(bytes.NewReader(head), t.completed)) // it is in memory
	return b.Bytes()
}

func (s *session) origin() submission.Origin {
	return submission.Origin{From: s.tx.given, ID: strings.ToLower(rand.Text()), At: s.server.o.Now(), UTF8: s.tx.envelope.UTF8}
}

// sent is the mail with the header as the client has sent it.
func (m *Mail) sent() *Mail {
	as := *m
	as.change(nil)
	return &as
}

// addedID is the Message-ID that changes to a header bring; "" if they bring none.
func addedID(edits []mail.HeaderEdit) string {
	for _, e := range edits {
		for _, line := range e.Lines() {
			if id, ok := strings.CutPrefix(line, "+Message-ID: "); ok {
				return id
			}
		}
	}
	return ""
}
