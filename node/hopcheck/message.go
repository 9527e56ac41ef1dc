package hopcheck

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/delivery/recipient"
	"quorumta/mail"
	"quorumta/policy/rewrite"
	"quorumta/queue/event"
	"quorumta/queue/intake"
	"quorumta/queue/state"
	"quorumta/toolchain/simulation"
)

// testSubject is the subject of a test message.
const testSubject = "Delivery test"

// maxNameBytes limits the login and the listener in a request.
const maxNameBytes = 256

// message is a test message in the form that routing expects of a queued one.
type message struct {
	*state.Message
	content string
	// submission is set once a session has accepted the message.
	submission *intake.Submission
	// unchecked says which part of policy has not been run for the message's client, or is "".
	unchecked string
}

// OpenContent implements recipient.Opener.
func (m *message) OpenContent(*event.Accepted) (io.ReadCloser, error) {
	return io.NopCloser(strings.NewReader(m.content)), nil
}

// defaultSender returns the sender of a message for which none is specified.
func (s *Settings) defaultSender() mail.Address {
	return mail.Address(cmp.Or(s.File.NextHopCheck.Sender, s.File.Postmaster))
}

// newMessage returns the message that q describes. It fails only if q is malformed.
func (s *Settings) newMessage(q api.DeliveryTestRequest) (*message, error) {
	to, err := s.parseAddress(q.Address)
	if err != nil {
		return nil, err
	}
	var from mail.Address
	if q.Sender != "<>" {
		from, err = s.parseAddress(cmp.Or(q.Sender, s.defaultSender().String()))
		if err != nil {
			return nil, err
		}
	}
	m := s.compose(from, to)
	for _, name := range []string{q.Login, q.Listener} {
		if len(name) > maxNameBytes || mail.Printable(name) != name {
			return nil, fmt.Errorf("%.80q is not a valid login or listener name", name)
		}
	}
	m.Accepted.Client = event.Client{Login: q.Login, Listener: q.Listener}
	if q.Client != "" {
		ip, err := netip.ParseAddr(q.Client)
		if err != nil {
			return nil, fmt.Errorf("the client %.80q is not an IP address", q.Client)
		}
		m.Accepted.Client.IP = ip.Unmap().WithZone("").String()
	}
	return m, m.Accepted.AssignedApplication.UnmarshalText([]byte(q.Application))
}

// parseAddress parses an address that must not be null.
func (s *Settings) parseAddress(text string) (mail.Address, error) {
	a, err := mail.ParseAddress(text)
	if err != nil || a.IsNull() {
		return a, fmt.Errorf("%.80q is not a valid email address; use the form user@domain", text)
	}
	if a.Domain == "" {
		return mail.Address(s.File.Postmaster), nil // RFC 5321, section 4.5.1
	}
	return a, nil
}

// compose returns a test message from the relay itself. It requests no DSN, because the operator sees the result.
func (s *Settings) compose(from, to mail.Address) *message {
	now := time.Now()
	author := cmp.Or(from, s.defaultSender()).ToASCII()
	headerID := "<" + rand.Text() + "@" + s.File.Hostname + ">"
	content := strings.Join([]string{
		"From: <" + author.String() + ">",
		"To: <" + to.ToASCII().String() + ">",
		"Subject: " + testSubject,
		"Date: " + now.Format(time.RFC1123Z),
		"Message-ID: " + headerID,
		"Auto-Submitted: auto-generated",
		"",
		"An operator of " + s.File.Hostname + " sent this message to test mail delivery.",
		"No action is required.",
		"",
	}, "\r\n")
	rcpt := mail.Recipient{Address: to, Notify: mail.NotifyNever}
	accepted := event.Accepted{
		// The ID selects the pool address and the order of upstreams. A fixed one makes tests repeatable.
		ID:       mail.NewMessageID(time.Unix(0, 0), 1, [5]byte{}),
		Envelope: mail.Envelope{From: from, Recipients: []mail.Recipient{rcpt}, UTF8: !author.IsASCII() || !to.ToASCII().IsASCII()},
		HeaderID: headerID, Size: int64(len(content)),
	}
	return &message{Message: &state.Message{Accepted: accepted, At: now, Recipients: []state.Recipient{{Recipient: rcpt}}}, content: content}
}

// accept makes m the message that a node would queue. Policy runs if m has a client or a login that one of the listeners can
// serve, and no application has been imposed on it. Otherwise only the rewrite rules apply.
func (m *message) accept(ctx context.Context, s *Settings) error {
	a := &m.Accepted
	if s.Accept == nil || a.Client.IP+a.Client.Login == "" || !a.AssignedApplication.IsZero() {
		return m.rewriteEnvelope(s.Rewrites)
	}
	fields, body, _ := strings.Cut(m.content, "\r\n\r\n")
	described := &simulation.Mail{
		Login: a.Client.Login, Listener: a.Client.Listener, Sender: a.Envelope.From.String(), To: []string{m.Recipients[0].Address.String()},
		Header: strings.Split(fields, "\r\n"), Body: body,
	}
	described.Client, _ = netip.ParseAddr(a.Client.IP) // it is valid or absent
	result, err := s.Accept(ctx, described)
	if err != nil {
		m.unchecked = simulation.DescribeSkippedPolicy(err)
		return m.rewriteEnvelope(s.Rewrites)
	}
	m.unchecked = result.DescribeAssumption()
	switch {
	case result.Replies[0].Code >= 400:
		return errors.New("policy refuses the mail: " + result.Replies[0].Describe())
	case result.Message == nil:
		return errors.New("policy discards the mail")
	}
	m.submission = &result.Message.Submission
	for i := range m.submission.Envelope.Recipients {
		m.submission.Envelope.Recipients[i].Notify = mail.NotifyNever
	}
	m.Message = simulation.NewMessage(ctx, *m.submission, nil, []byte(m.content)).Message
	return nil
}

// rewriteEnvelope applies the rewrite rules as an SMTP session does, and in the same order.
func (m *message) rewriteEnvelope(rules rewrite.Rules) error {
	e := &m.Accepted.Envelope
	input := recipient.PolicyVariables(m.Message, 0)
	_, err := rules.RewriteEnvelope(input, false, e.UTF8)
	if rewriteErr, ok := errors.AsType[*rewrite.Error](err); ok { // its cause may quote a table
		return fmt.Errorf("rewrite rule %s has failed; run quorumta test rewrite on this node for the reason", rewriteErr.Rule)
	}
	e.From = input.Sender
	e.Recipients[0].Address = input.Rcpt
	m.Recipients[0].Address = input.Rcpt
	return nil
}

// send queues m. The result stays unknown until somebody has followed the message.
func (c *Checker) send(ctx context.Context, s *Settings, m *message) *api.TestMessage {
	id, err := c.submit(ctx, s, m)
	switch {
	case err == nil:
		return &api.TestMessage{ID: id, Result: api.TestUnknown}
	case errors.Is(err, intake.ErrCommitUnknown) || ctx.Err() != nil:
		return &api.TestMessage{Result: api.TestUnknown, Error: "the test message may or may not have been queued: " + err.Error()}
	}
	return &api.TestMessage{Result: api.TestFailed, Error: "the test message was not queued: " + err.Error()}
}

// submit adds m to the queue and returns its ID.
func (c *Checker) submit(ctx context.Context, s *Settings, m *message) (mail.MessageID, error) {
	if err := m.accept(ctx, s); err != nil {
		return "", err
	}
	upload, err := c.o.Queue.Begin(ctx, nil, nil, func(id mail.MessageID) []byte {
		return fmt.Appendf(nil, "Received: by %s id %s;\r\n\t%s\r\n", s.File.Hostname, id, m.At.Format(time.RFC1123Z))
	})
	if err != nil {
		return "", err
	}
	if _, err := io.WriteString(upload, m.content); err != nil {
		upload.Abort()
		return "", err
	}
	if m.submission != nil {
		return upload.Commit(*m.submission)
	}
	a := &m.Accepted
	return upload.Commit(intake.Submission{
		Envelope: a.Envelope, Client: a.Client, AssignedApplication: a.AssignedApplication, HeaderID: a.HeaderID, Subject: testSubject,
	})
}
