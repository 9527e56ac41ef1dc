package mbox

import (
	"context"
	"errors"
	"fmt"
	"io"
	"syscall"
	"time"

	"quorumta/delivery/transport"
	"quorumta/delivery/transport/local"
	"quorumta/delivery/transport/owner"
	"quorumta/internal/policy"
	"quorumta/internal/system/tempfile"
	"quorumta/mail"
)

// Options configure a Transport. Spool is required.
type Options struct {
	// Path yields a recipient's mailbox; nil uses the file that an alias names.
	Path *policy.Text
	// Owner owns all mailboxes. If nil, each is written as the system account of the same name, or else as its
	// current owner, or else as the node's user.
	Owner *owner.Owner
	// Spool is a directory for the temporary copy of a message while waiting for the lock.
	Spool string
	// Headers yields the fields that record the delivery.
	Headers local.Headers
}

// Transport implements transport.Opener.
type Transport struct{ o Options }

// New returns an mbox transport.
func New(o Options) *Transport { return &Transport{o} }

// Open implements transport.Opener.
func (t *Transport) Open(context.Context) (transport.Conn, error) { return (*conn)(t), nil }

// conn is the transport itself: it has no session.
type conn Transport

// Peer implements transport.Conn.
func (c *conn) Peer() transport.Peer { return transport.Peer{Delivers: true, Recipients: 1} }

// Closed implements transport.Conn.
func (c *conn) Closed() bool { return false }

// Leave implements transport.Conn.
func (c *conn) Leave(context.Context) {}

// Send implements transport.Conn. The message has one recipient.
func (c *conn) Send(ctx context.Context, m *transport.Message) (transport.Result, error) {
	res := transport.Result{Rcpts: make([]mail.Reply, 1)}
	path, err := local.MailboxPath(c.o.Path, m, 0)
	if err != nil {
		res.Final = errorReply(err)
		return res, nil
	}
	text, err := c.spoolMessage(m)
	if err != nil {
		var unread *transport.Error
		if errors.As(err, &unread) {
			return res, unread
		}
		return res, &transport.Error{Phase: transport.PhaseContent, Err: err, Ours: true}
	}
	defer func() { _ = text.Close() }()
	box, err := c.openMailbox(ctx, path)
	if err != nil {
		res.Final = errorReply(err)
		return res, nil
	}
	defer box.close()
	if err := m.CheckFence(); err != nil {
		return res, err
	}
	res.Dot = true
	undone, err := box.appendMessage(text.Reader())
	switch {
	case err == nil:
		res.Final = mail.Reply{Code: 250, Enhanced: "2.0.0", Text: "delivered to " + path}
	case undone:
		res.Final = errorReply(err)
	default:
		return res, &transport.Error{Phase: transport.PhaseDot, Err: err}
	}
	return res, nil
}

// spoolMessage writes the message in mbox format to a temporary file.
func (c *conn) spoolMessage(m *transport.Message) (*tempfile.File, error) {
	f, err := tempfile.Create(c.o.Spool, "mbox")
	if err != nil {
		return nil, err
	}
	_, err = io.WriteString(f, local.FromLine(m.From, time.Now()))
	if err == nil {
		_, _, err = c.o.Headers.WriteMessage(&fromQuoter{w: f, inPrefix: true}, m, 0, m.Content)
	}
	if err == nil {
		_, err = io.WriteString(f, "\n")
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// lockTimeout is how long to wait for a locked mailbox before deferring the message.
const lockTimeout = 30 * time.Second

// openMailbox opens and locks a mailbox, retrying for up to lockTimeout while it is locked.
func (c *conn) openMailbox(ctx context.Context, path string) (*mailbox, error) {
	runAs, mode, err := c.mailboxOwner(path)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, lockTimeout)
	defer cancel()
	for pause := 50 * time.Millisecond; ; pause = min(2*pause, time.Second) {
		b := &mailbox{path: path, runAs: runAs, mode: mode}
		err := runAs.Do(b.open)
		if err == nil {
			return b, nil
		}
		if !errors.Is(err, errLocked) {
			return nil, fmt.Errorf("delivery as %s failed: %w", runAs, err)
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return nil, err
		}
	}
}

// errorReply converts a delivery error to an SMTP reply.
func errorReply(err error) mail.Reply {
	r := mail.Reply{Code: 451, Enhanced: "4.3.0", Text: err.Error()}
	switch {
	case errors.Is(err, local.ErrAddress):
		r.Code = 553
		r.Enhanced = "5.1.3"
	case errors.Is(err, local.ErrSetup):
		r.Enhanced = "4.3.5"
	case errors.Is(err, errLocked):
		r.Enhanced = "4.2.0"
	case errors.Is(err, syscall.EDQUOT):
		r.Code = 452
		r.Enhanced = "4.2.2"
	case errors.Is(err, syscall.ENOSPC):
		r.Code = 452
		r.Enhanced = "4.3.1"
	}
	return r
}
