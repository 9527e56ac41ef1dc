package local

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"quorumta/delivery/transport"
	"quorumta/internal/runas"
	"quorumta/mail"
	"quorumta/policy"
)

// MaildirOptions configure a Maildir. Hostname is required.
type MaildirOptions struct {
	// Path yields a recipient's Maildir; nil uses the path that an alias names. Missing directories are
	// created with mode 0700.
	Path *policy.Text
	// Owner owns the mailboxes.
	Owner runas.User
	// Quota limits each mailbox; the zero value means no limit.
	Quota Quota
	// Hostname is this machine's name, used in message file names.
	Hostname string
	// Now is the wall clock; nil means time.Now.
	Now func() time.Time
	// Headers yields the fields that record the delivery.
	Headers Headers
}

// Maildir delivers to local Maildirs, with the permissions of their owner. It implements transport.Opener.
//
// A message is written to tmp and synced, then linked into new under a globally unique name, and new is synced. A
// recorded delivery therefore survives power loss, and readers never see a partial message. Lines end with LF, and
// Return-Path and Delivered-To are prepended (RFC 5321, section 4.4).
//
// The point of no return is the link. The files of all recipients are written and synced before the fencing check,
// and then linked one by one. A failed link is a definite failure for its recipient. The outcome is in doubt only if
// new cannot be synced after the link.
//
// Quotas follow Maildir++ (maildirsize). A full mailbox yields 452 4.2.2, and the retry rules can take into account
// when it was last read. A Maildir is safe for concurrent use.
type Maildir struct {
	o MaildirOptions
	// count makes the file names of one process unique.
	count atomic.Uint64
}

// NewMaildir returns a Maildir transport.
func NewMaildir(o MaildirOptions) *Maildir {
	if o.Now == nil {
		o.Now = time.Now
	}
	return &Maildir{o: o}
}

// Open implements transport.Opener.
func (t *Maildir) Open(context.Context) (transport.Conn, error) { return (*maildirConn)(t), nil }

// maildirConn is the transport itself: it has no session.
type maildirConn Maildir

// Peer implements transport.Conn.
func (c *maildirConn) Peer() transport.Peer { return transport.Peer{FinalDelivery: true} }

// Closed implements transport.Conn.
func (c *maildirConn) Closed() bool { return false }

// Close implements transport.Conn.
func (c *maildirConn) Close(context.Context) {}

// pendingFile is a message being delivered to one Maildir.
type pendingFile struct {
	box string
	// name is the file name in tmp, or "" if there is none. size and virtual are its sizes with LF and with
	// CRLF line endings.
	name           string
	size, crlfSize int64
}

// Send implements transport.Conn.
func (c *maildirConn) Send(ctx context.Context, m *transport.Message) (transport.Result, error) {
	n := len(m.Recipients)
	res := transport.Result{Rcpts: make([]mail.Reply, n), Finals: make([]mail.Reply, n)}
	pending := make([]pendingFile, n)
	defer c.removeTemps(pending)
	written := 0
	for i := range m.Recipients {
		mailboxErr, err := c.writeTemp(ctx, m, i, &pending[i])
		switch {
		case err != nil:
			return withoutFinals(res), err
		case mailboxErr != nil:
			res.Finals[i] = maildirErrorReply(mailboxErr)
			if res.Finals[i].Enhanced == mailboxFullCode {
				if res.MailboxUnreadFor == nil {
					res.MailboxUnreadFor = make([]time.Duration, n)
				}
				res.MailboxUnreadFor[i] = c.timeSinceRead(pending[i].box)
			}
		default:
			written++
		}
	}
	if written == 0 {
		return res, nil
	}
	if err := m.CheckFence(); err != nil {
		return withoutFinals(res), err
	}
	res.DotSent = true
	var inDoubtErr error
	for i := range pending {
		if pending[i].name == "" {
			continue
		}
		linked, err := c.linkIntoNew(&pending[i])
		switch {
		case err == nil:
			res.Finals[i] = mail.Reply{Code: 250, Enhanced: "2.0.0", Text: "delivered to " + pending[i].box}
		case linked:
			inDoubtErr = err
		default:
			res.Finals[i] = maildirErrorReply(err)
		}
	}
	if inDoubtErr != nil {
		return res, &transport.Error{Phase: transport.PhaseDot, Err: inDoubtErr}
	}
	return res, nil
}

// withoutFinals clears the per-recipient replies, so that the whole delivery is retried.
func withoutFinals(res transport.Result) transport.Result {
	clear(res.Finals)
	return res
}

// writeTemp writes and syncs the message in tmp of recipient i's Maildir. mailboxErr is a failure of that mailbox,
// and err a failure that aborts the whole delivery.
func (c *maildirConn) writeTemp(ctx context.Context, m *transport.Message, i int, l *pendingFile) (mailboxErr, err error) {
	if ctx.Err() != nil {
		return nil, &transport.Error{Phase: transport.PhaseContent, Err: context.Cause(ctx), Local: true}
	}
	l.box, mailboxErr = mailboxPath(c.o.Path, m, i)
	if mailboxErr != nil {
		return mailboxErr, nil
	}
	content := m.Content
	if i > 0 { // the first recipient has consumed m.Content
		reopened, err := m.Source.Open()
		if err != nil {
			return nil, &transport.Error{Phase: transport.PhaseContent, Err: err, Local: true}
		}
		defer func() { _ = reopened.Close() }()
		content = reopened
	}
	var f *os.File
	mailboxErr = c.withMailbox(l.box, func(root *os.Root) error {
		if err := c.prepareMailbox(root, m.Size); err != nil {
			return err
		}
		l.name = c.uniqueName()
		var err error
		f, err = root.OpenFile("tmp/"+l.name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		return err
	})
	if mailboxErr != nil {
		l.name = ""
		return fmt.Errorf("delivery as %s failed: %w", c.o.Owner, mailboxErr), nil
	}
	l.size, l.crlfSize, mailboxErr = c.o.Headers.WriteMessage(f, m, i, content)
	if mailboxErr == nil {
		mailboxErr = f.Sync()
	}
	if closeErr := f.Close(); mailboxErr == nil {
		mailboxErr = closeErr
	}
	if mailboxErr != nil {
		c.removeTemp(l)
	}
	if readErr, ok := errors.AsType[*transport.Error](mailboxErr); ok {
		return nil, readErr
	}
	return mailboxErr, nil
}

// prepareMailbox creates missing tmp, new and cur directories, and checks that a message of the given size
// fits the quota.
func (c *maildirConn) prepareMailbox(root *os.Root, size int64) error {
	for _, folder := range []string{"tmp", "new", "cur"} {
		_, err := root.Stat(folder)
		if errors.Is(err, fs.ErrNotExist) {
			err = root.Mkdir(folder, 0o700)
			if errors.Is(err, fs.ErrExist) {
				err = nil
			}
			err = errors.Join(err, syncDirIn(root, "."))
		}
		if err != nil {
			return err
		}
	}
	return c.o.Quota.checkSpace(root, size, c.o.Now())
}

// linkIntoNew moves the message from tmp to new and syncs that directory. linked reports whether the message
// became visible, even on error.
func (c *maildirConn) linkIntoNew(l *pendingFile) (linked bool, err error) {
	err = c.withMailbox(l.box, func(root *os.Root) error {
		from := "tmp/" + l.name
		// S and W give the sizes, which saves readers a stat (Maildir++ and Dovecot).
		to := fmt.Sprintf("new/%s,S=%d,W=%d", l.name, l.size, l.crlfSize)
		err := root.Link(from, to)
		if errors.Is(err, syscall.EPERM) || errors.Is(err, syscall.EOPNOTSUPP) { // no hard links on this file system
			err = root.Rename(from, to)
		}
		if err != nil {
			return err
		}
		linked = true
		_ = root.Remove(from)
		l.name = ""
		if err := syncDirIn(root, "new"); err != nil {
			return err
		}
		c.o.Quota.recordDelivery(root, l.size)
		return nil
	})
	return linked, err
}

// removeTemps removes the temporary files that were not linked.
func (c *maildirConn) removeTemps(pending []pendingFile) {
	for i := range pending {
		c.removeTemp(&pending[i])
	}
}

// removeTemp removes the file of l from tmp, if there is one.
func (c *maildirConn) removeTemp(l *pendingFile) {
	if l.name == "" {
		return
	}
	_ = c.withMailbox(l.box, func(root *os.Root) error { return root.Remove("tmp/" + l.name) })
	l.name = ""
}

// uniqueName returns a file name as the Maildir specification requires: the time in seconds, a part unique on
// this machine, and the host name with "/" and ":" escaped.
func (c *maildirConn) uniqueName() string {
	now := c.o.Now()
	host := strings.NewReplacer("/", `\057`, ":", `\072`).Replace(c.o.Hostname)
	return fmt.Sprintf("%d.M%06dP%dQ%d.%s", now.Unix(), now.Nanosecond()/1000, os.Getpid(), c.count.Add(1), host)
}

// timeSinceRead estimates how long a full mailbox has not been read. No mail is added to it then, so new
// changes only when a reader removes a message.
func (c *maildirConn) timeSinceRead(box string) time.Duration {
	now := c.o.Now()
	changed := now
	_ = c.withMailbox(box, func(root *os.Root) error { // on error, assume that it was just read
		info, err := root.Stat("new")
		if err == nil {
			changed = info.ModTime()
		}
		return err
	})
	return max(now.Sub(changed), 0)
}

// mailboxFullCode is the enhanced status code for a full mailbox.
const mailboxFullCode = "4.2.2"

// maildirErrorReply converts a delivery error to an SMTP reply.
func maildirErrorReply(err error) mail.Reply {
	r := mail.Reply{Code: 451, Enhanced: "4.3.0", Text: err.Error()}
	switch {
	case errors.Is(err, errBadMailboxName):
		r.Code = 553
		r.Enhanced = "5.1.3"
	case errors.Is(err, errMisconfigured):
		r.Enhanced = "4.3.5"
	case errors.Is(err, errMailboxFull), errors.Is(err, syscall.EDQUOT):
		r.Code = 452
		r.Enhanced = mailboxFullCode
	case errors.Is(err, syscall.ENOSPC):
		r.Code = 452
		r.Enhanced = "4.3.1"
	}
	return r
}
