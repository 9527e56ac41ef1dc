package local

import (
	"context"
	"errors"
	"fmt"
	"io"
	"syscall"
	"time"

	"quorumta/delivery/transport"
	"quorumta/internal/runas"
	"quorumta/internal/tempfile"
	"quorumta/internal/timeutil"
	"quorumta/mail"
	"quorumta/policy"
)

// MboxOptions configure a Mbox. Spool is required.
type MboxOptions struct {
	// Path yields a recipient's mailbox; nil uses the file that an alias names.
	Path *policy.Text
	// Owner owns all mailboxes. If nil, each is written as the system account of the same name, or else as its
	// current owner, or else as the node's user.
	Owner *runas.User
	// Spool is a directory for the temporary copy of a message while waiting for the lock.
	Spool string
	// Headers yields the fields that record the delivery.
	Headers Headers
}

// Mbox delivers to single-file mailboxes such as /var/mail/ann. It implements transport.Opener.
//
// A mailbox is locked as Debian Policy (section 11.6) requires: first with fcntl(2), then with a NAME.lock file.
// These locks also serialize concurrent deliveries. The message is appended with the permissions of the mailbox
// owner, and synced. Since "From " starts a new message, lines that begin with it, after any number of ">", get
// another ">" prepended.
//
// The point of no return is the first byte appended. After a failed write the file is truncated and the message
// counts as not delivered. The outcome is in doubt only if the truncation fails too.
type Mbox struct{ o MboxOptions }

// NewMbox returns an mbox transport.
func NewMbox(o MboxOptions) *Mbox { return &Mbox{o} }

// Open implements transport.Opener.
func (t *Mbox) Open(context.Context) (transport.Conn, error) { return (*mboxConn)(t), nil }

// mboxConn is the transport itself: it has no session.
type mboxConn Mbox

// Peer implements transport.Conn.
func (c *mboxConn) Peer() transport.Peer {
	return transport.Peer{FinalDelivery: true, MaxRecipients: 1}
}

// Closed implements transport.Conn.
func (c *mboxConn) Closed() bool { return false }

// Close implements transport.Conn.
func (c *mboxConn) Close(context.Context) {}

// Send implements transport.Conn. The message has one recipient.
func (c *mboxConn) Send(ctx context.Context, m *transport.Message) (transport.Result, error) {
	res := transport.Result{Rcpts: make([]mail.Reply, 1)}
	path, err := mailboxPath(c.o.Path, m, 0)
	if err != nil {
		res.Final = mboxErrorReply(err)
		return res, nil
	}
	text, err := c.spoolMessage(m)
	if err != nil {
		if readErr, ok := errors.AsType[*transport.Error](err); ok {
			return res, readErr
		}
		return res, &transport.Error{Phase: transport.PhaseContent, Err: err, Local: true}
	}
	defer func() { _ = text.Close() }()
	box, err := c.openMailbox(ctx, path)
	if err != nil {
		res.Final = mboxErrorReply(err)
		return res, nil
	}
	defer box.close()
	if err := m.CheckFence(); err != nil {
		return res, err
	}
	res.DotSent = true
	undone, err := box.appendMessage(text.Reader())
	switch {
	case err == nil:
		res.Final = mail.Reply{Code: 250, Enhanced: "2.0.0", Text: "delivered to " + path}
	case undone:
		res.Final = mboxErrorReply(err)
	default:
		return res, &transport.Error{Phase: transport.PhaseDot, Err: err}
	}
	return res, nil
}

// spoolMessage writes the message in mbox format to a temporary file.
func (c *mboxConn) spoolMessage(m *transport.Message) (*tempfile.File, error) {
	f, err := tempfile.Create(c.o.Spool, "mbox")
	if err != nil {
		return nil, err
	}
	_, err = io.WriteString(f, fromLine(m.From, time.Now()))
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
func (c *mboxConn) openMailbox(ctx context.Context, path string) (*mboxFile, error) {
	runAs, mode, err := c.mailboxOwner(path)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, lockTimeout)
	defer cancel()
	backoff := timeutil.Backoff{Min: 50 * time.Millisecond, Max: time.Second}
	for pause := backoff.Min; ; pause = backoff.Next(pause) {
		b := &mboxFile{path: path, runAs: runAs, mode: mode}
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

// mboxErrorReply converts a delivery error to an SMTP reply.
func mboxErrorReply(err error) mail.Reply {
	r := mail.Reply{Code: 451, Enhanced: "4.3.0", Text: err.Error()}
	switch {
	case errors.Is(err, errBadMailboxName):
		r.Code = 553
		r.Enhanced = "5.1.3"
	case errors.Is(err, errMisconfigured):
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
