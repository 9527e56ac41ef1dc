package simulation

import (
	"bytes"
	"context"
	"io"
	"slices"
	"time"

	"quorumta/delivery/recipient"
	"quorumta/delivery/route"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/queue/event"
	"quorumta/queue/intake"
	"quorumta/queue/state"
	"quorumta/smtp"
)

// Message is a simulated message in the form that routing expects of a queued one.
type Message struct {
	*state.Message
	// Content is the stored content. Submission is what a session has passed to the queue with it.
	Content    []byte
	Submission intake.Submission
	// lookUpClientName, if not nil, returns client.name for routers.
	lookUpClientName func() (string, error)
}

// messageID returns the ID of every simulated message. An ID selects the pool address and the order of upstreams, so a fixed one
// makes the results repeatable.
func messageID() mail.MessageID { return mail.NewMessageID(time.Unix(0, 0), 1, [5]byte{}) }

// NewMessage returns the message that the queue would hold after s. received is our own part of the header, and may be empty.
func NewMessage(ctx context.Context, s intake.Submission, received, content []byte) *Message {
	a := intake.SimulateAccepted(ctx, messageID(), s, int64(len(received)), int64(len(received)+len(content)))
	m := &Message{Message: &state.Message{Accepted: *a, At: time.Now()}, Content: slices.Concat(received, content), Submission: s}
	for _, r := range a.Envelope.Recipients {
		m.Recipients = append(m.Recipients, state.Recipient{Recipient: r})
	}
	return m
}

// OpenContent implements recipient.Opener.
func (m *Message) OpenContent(*event.Accepted) (io.ReadCloser, error) {
	return io.NopCloser(bytes.NewReader(m.Content)), nil
}

// Route is the routing of one recipient.
type Route struct {
	Request  route.Request
	Decision route.Decision
	// Handling combines the settings of policy rules, of the recipient's ancestors and of its own router.
	Handling mail.Handling
	// HeldBy is the rule that puts the recipient on hold, so that it is routed only after its release. It is usually "".
	HeldBy    string
	Forwarded bool
	// Children holds the targets of an expansion.
	Children []*Route
	// Duplicate marks a target that the message already has. Only its address and item are set.
	Duplicate bool
}

// Route routes the recipients of m and the targets of their expansions with decide, in the order in which a node does. It
// returns the routes of the envelope's recipients, and leaves m unchanged.
func (m *Message) Route(ctx context.Context, decide func(*Route) route.Decision) ([]*Route, error) {
	index := recipient.NewExpansionIndex(m.Message)
	fields := recipient.HeaderLoader(m, &m.Accepted)
	var all []*Route // by the number of the recipient
	for range m.Recipients {
		all = append(all, &Route{})
	}
	for n := uint32(0); int(n) < len(all) && ctx.Err() == nil; n++ {
		current := index.Message()
		r := all[n]
		r.Request = recipient.RoutingRequest(current, n, fields)
		r.Request.Input.LookupClientName = m.lookUpClientName
		r.Forwarded = recipient.IsForwarded(current, n)
		for _, action := range current.PolicyActions(n) {
			if action.Hold {
				r.HeldBy = action.Rule
			}
		}
		r.Decision = decide(r)
		r.Handling = current.Handling(n).Merge(r.Decision.Handling)
		if r.Decision.Kind != route.Expand {
			continue
		}
		events, err := index.Expand(n, &r.Decision)
		if err != nil {
			return nil, err
		}
		index.Apply(events.Parts)
		all = append(all, r.addChildren(index.Message().Recipients[len(all):])...)
	}
	return all[:len(m.Recipients)], ctx.Err()
}

// addChildren sets the children of an expansion that has added the given recipients, and returns their routes.
func (r *Route) addChildren(added []state.Recipient) (routes []*Route) {
	for _, c := range r.Decision.Children {
		child := &Route{}
		if next := len(routes); next < len(added) && added[next].Address == c.Address && added[next].Item == c.Item {
			routes = append(routes, child)
		} else {
			child.Duplicate = true
			child.Request = route.Request{Input: &policy.Input{Rcpt: c.Address}, Item: c.Item}
		}
		r.Children = append(r.Children, child)
	}
	return routes
}

// store is an smtp.Store that keeps one message in memory.
type store struct {
	ctx context.Context
	// id is the ID in the reply. onCommit, if not nil, is called before that is sent.
	id       mail.MessageID
	onCommit func(intake.Submission)
	received []byte
	content  bytes.Buffer
	// message is set by Commit.
	message *Message
}

// AwaitReady implements smtp.Store.
func (*store) AwaitReady(context.Context) error { return nil }

// Begin implements smtp.Store.
func (s *store) Begin(_ context.Context, _ *intake.Fingerprint, _ intake.OutageWaiter, received func(mail.MessageID) []byte) (smtp.Upload, error) {
	s.received = received(s.id)
	s.content.Reset()
	return s, nil
}

// Write implements smtp.Upload.
func (s *store) Write(p []byte) (int, error) { return s.content.Write(p) }

// Content implements smtp.Upload.
func (s *store) Content() (io.Reader, error) { return bytes.NewReader(s.content.Bytes()), nil }

// Abort implements smtp.Upload.
func (*store) Abort() {}

// Commit implements smtp.Upload.
func (s *store) Commit(submission intake.Submission) (mail.MessageID, error) {
	s.message = NewMessage(s.ctx, submission, s.received, s.content.Bytes())
	if s.onCommit != nil {
		s.onCommit(submission)
	}
	return s.id, nil
}
