package transport

import (
	"context"

	"quorumta/mail"
	"quorumta/queue/event"
)

// Discard drops messages. The history records them as dropped.
// It implements transport.Opener and transport.Conn; it has no state.
//
// No success DSN is sent, since nothing is delivered. The point of no return is the fencing check itself, so no
// delivery is ever in doubt.
type Discard struct{}

// Open implements transport.Opener.
func (t Discard) Open(context.Context) (Conn, error) { return t, nil }

// Peer implements transport.Conn.
func (Discard) Peer() Peer { return Peer{RelaysDSN: true} }

// Send implements transport.Conn.
func (Discard) Send(_ context.Context, m *Message) (Result, error) {
	res := Result{Rcpts: make([]mail.Reply, len(m.Recipients))}
	if err := m.CheckFence(); err != nil {
		return res, err
	}
	res.DotSent = true
	res.Final = mail.Reply{Code: 250, Enhanced: "2.0.0", Text: event.DiscardText}
	return res, nil
}

// Closed implements transport.Conn.
func (Discard) Closed() bool { return false }

// Close implements transport.Conn.
func (Discard) Close(context.Context) {}
