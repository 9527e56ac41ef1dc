package milter

import (
	"bufio"
	"context"
	"errors"
	"os"
	"slices"
	"sync/atomic"

	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/filter"
)

// Filter is a milter with its servers. It implements filter.RcptFilter.
type Filter struct {
	servers *filter.Servers
	// ignoresRejected records that the milter did not request recipients that were rejected elsewhere.
	ignoresRejected atomic.Bool
	// dir is the directory for large replacement bodies.
	dir string
}

// New returns a milter filter. It overrides o.Ping. dir is the directory for temporary files, or "" for the
// system default.
func New(o filter.ServersOptions, dir string) *Filter {
	o.Ping = func(c *filter.Conn) error {
		t := newSession(c)
		defer t.Close()
		return t.negotiate()
	}
	return &Filter{servers: filter.NewServers(o), dir: dir}
}

// Rcpt implements filter.RcptFilter. It sends the envelope, extended by to, and keeps the session for the next step.
// A verdict on the whole message takes precedence over one on the recipient.
func (f *Filter) Rcpt(ctx context.Context, m *filter.Mail, to mail.Recipient) (policy.Decision, error) {
	copied := *m
	copied.Envelope.Recipients = append(slices.Clip(m.Envelope.Recipients), to)
	var rejection policy.Decision
	t, err := f.withSession(ctx, m.Session, func(t *session) (err error) {
		rejection, err = t.sendEnvelope(&copied)
		return err
	})
	if err != nil {
		return rejection, err
	}
	t.storeForReuse(f, m)
	if t.verdict.Verdict != "" {
		return t.verdict, nil
	}
	return rejection, nil
}

// NotifyRejected implements filter.RcptFilter. It does not connect if the milter declined such notifications in its
// last negotiation.
func (f *Filter) NotifyRejected(ctx context.Context, m *filter.Mail, to mail.Recipient, reply mail.Reply) error {
	if f.ignoresRejected.Load() {
		return nil
	}
	t, err := f.withSession(ctx, m.Session, func(t *session) error {
		_, err := t.sendEnvelope(m)
		if err != nil || t.done || t.protocolFlags&wantsRejectedRcpt == 0 {
			return err
		}
		resp, err := t.command(noRcpt, noReplyRcpt, cmdRcpt, t.rejectedRcptMacros(m, reply), "<"+cString(to.Address.String()+">"))
		t.done = resp.accepted
		return err
	})
	if err == nil {
		t.storeForReuse(f, m)
	}
	return err
}

// UnknownCommand implements filter.RcptFilter.
func (f *Filter) UnknownCommand(ctx context.Context, m *filter.Mail, command string) (policy.Decision, error) {
	var x response
	t, err := f.withSession(ctx, m.Session, func(t *session) (err error) {
		err = t.sendClient(m)
		if err == nil && !t.clientAccepted && t.clientVerdict.Verdict == "" {
			x, err = t.command(noUnknown, noReplyUnknown, cmdUnknown, "", cString(command))
		}
		return err
	})
	if err == nil {
		t.storeForReuse(f, m)
	}
	return x.Decision, err
}

// Servers returns the filter's servers.
func (f *Filter) Servers() *filter.Servers { return f.servers }

// Begin implements filter.Filter. If the milter rejects a recipient that it has not seen before, the whole
// message is rejected, because only one reply remains.
func (f *Filter) Begin(ctx context.Context, m *filter.Mail) (filter.Scan, error) {
	l := &scan{owner: f, mail: m}
	t, err := f.withSession(ctx, m.Session, func(t *session) error {
		rejection, err := t.sendEnvelope(m)
		if err == nil && !t.done && rejection.Verdict != "" {
			t.verdict = rejection
			t.done = true
		}
		l.session = t
		if err == nil {
			err = l.startData()
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	l.session = t
	return l, nil
}

// withSession runs exchange on the client's existing milter session. If there is none, or it fails other than
// by a timeout, exchange runs on a new one.
func (f *Filter) withSession(ctx context.Context, v *filter.Session, send func(*session) error) (*session, error) {
	if v != nil {
		if t, ok := v.Take(f).(*session); ok {
			t.Begin(ctx)
			err := send(t)
			if err == nil {
				return t, nil
			}
			if errors.Is(err, os.ErrDeadlineExceeded) {
				return nil, t.Fail(err)
			}
			_ = t.Conn.Close() // the milter may have closed it long ago
		}
	}
	c, err := f.servers.Dial(ctx)
	if err != nil {
		return nil, err
	}
	t := newSession(c)
	err = t.negotiate()
	if err == nil {
		f.ignoresRejected.Store(t.protocolFlags&wantsRejectedRcpt == 0)
		err = send(t)
	}
	if err != nil {
		return nil, t.Fail(err)
	}
	return t, nil
}

func newSession(c *filter.Conn) *session {
	return &session{wire: wire{c, bufio.NewReader(c), bufio.NewWriter(c)}}
}
