package milter

import (
	"bufio"
	"context"
	"errors"
	"os"
	"slices"
	"sync/atomic"

	"quorumta/internal/policy"
	"quorumta/internal/policy/filter"
	"quorumta/mail"
)

// Filter is a milter with its servers. It implements filter.RcptFilter.
type Filter struct {
	servers *filter.Servers
	// deaf: the milter has said that it does not want to know of recipients whom others refuse.
	deaf atomic.Bool
	// dir is where new bodies are kept that are large.
	dir string
}

// New makes one. It pings the servers itself. dir is a directory for files that nobody else
// sees; "" means the system's.
func New(o filter.ServersOptions, dir string) *Filter {
	o.Ping = func(c *filter.Conn) error {
		t := newTalk(c)
		defer t.Close()
		return t.negotiate()
	}
	return &Filter{servers: filter.NewServers(o), dir: dir}
}

// Rcpt implements filter.RcptFilter.
func (f *Filter) Rcpt(ctx context.Context, m *filter.Mail, to mail.Recipient) (policy.Decision, error) {
	with := *m
	with.Envelope.Recipients = append(slices.Clip(m.Envelope.Recipients), to)
	var refused policy.Decision
	t, err := f.talk(ctx, m.Visit, func(t *talk) (err error) {
		refused, err = t.sendEnvelope(&with)
		return err
	})
	if err != nil {
		return refused, err
	}
	t.keep(f, m)
	if t.verdict.Do != "" {
		return t.verdict, nil
	}
	return refused, nil
}

// Refused implements filter.RcptFilter. Nobody connects to a milter for that which has not wanted to
// know before.
func (f *Filter) Refused(ctx context.Context, m *filter.Mail, to mail.Recipient, reply mail.Reply) error {
	if f.deaf.Load() {
		return nil
	}
	t, err := f.talk(ctx, m.Visit, func(t *talk) error {
		_, err := t.sendEnvelope(m)
		if err != nil || t.done || t.steps&refusedRcpt == 0 {
			return err
		}
		x, err := t.command(noRcpt, quietRcpt, cmdRcpt, t.refused(m, reply), "<"+text(to.Address.String()+">"))
		t.done = x.enough
		return err
	})
	if err == nil {
		t.keep(f, m)
	}
	return err
}

// Unknown implements filter.RcptFilter.
func (f *Filter) Unknown(ctx context.Context, m *filter.Mail, command string) (policy.Decision, error) {
	var x said
	t, err := f.talk(ctx, m.Visit, func(t *talk) (err error) {
		if err = t.meet(m); err == nil && !t.free && t.always.Do == "" {
			x, err = t.command(noUnknown, quietUnknown, cmdUnknown, "", text(command))
		}
		return err
	})
	if err == nil {
		t.keep(f, m)
	}
	return x.Decision, err
}

// Servers are those that are asked.
func (f *Filter) Servers() *filter.Servers { return f.servers }

// Begin implements filter.Filter. Of several recipients whom the milter has not been asked
// about before, it may refuse one: the message is refused then, since it has one reply.
func (f *Filter) Begin(ctx context.Context, m *filter.Mail) (filter.Look, error) {
	l := &look{of: f, mail: m}
	t, err := f.talk(ctx, m.Visit, func(t *talk) error {
		refused, err := t.sendEnvelope(m)
		if err == nil && !t.done && refused.Do != "" {
			t.verdict, t.done = refused, true
		}
		l.talk = t
		if err == nil {
			err = l.data()
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	l.talk = t
	return l, nil
}

// talk tells a milter something on the connection that it has for this client, if that still
// holds, or on a new one.
func (f *Filter) talk(ctx context.Context, v *filter.Visit, tell func(*talk) error) (*talk, error) {
	if v != nil {
		if t, ok := v.Take(f).(*talk); ok {
			t.Begin(ctx)
			err := tell(t)
			if err == nil {
				return t, nil
			}
			if errors.Is(err, os.ErrDeadlineExceeded) {
				return nil, t.Bad(err)
			}
			_ = t.Conn.Close() // it may have ended long ago
		}
	}
	c, err := f.servers.Dial(ctx)
	if err != nil {
		return nil, err
	}
	t := newTalk(c)
	if err = t.negotiate(); err == nil {
		f.deaf.Store(t.steps&refusedRcpt == 0)
		err = tell(t)
	}
	if err != nil {
		return nil, t.Bad(err)
	}
	return t, nil
}

func newTalk(c *filter.Conn) *talk {
	return &talk{wire: wire{c, bufio.NewReader(c), bufio.NewWriter(c)}}
}
