package smtp_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"

	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/filter"
	"quorumta/smtp"
)

// fakeFilter is a filter whose finding is computed from the content by a function.
type fakeFilter struct {
	find func(m *filter.Mail, content string) (filter.Finding, error)
	open atomic.Int32 // scans that are not closed
}

func (f *fakeFilter) Begin(_ context.Context, m *filter.Mail) (filter.Scan, error) {
	f.open.Add(1)
	return &fakeScan{filter: f, mail: m}, nil
}

type fakeScan struct {
	bytes.Buffer
	filter *fakeFilter
	mail   *filter.Mail
	over   bool
}

func (s *fakeScan) Finish(context.Context) (filter.Finding, error) {
	return s.filter.find(s.mail, s.String())
}

func (s *fakeScan) Close() error {
	if !s.over {
		s.over = true
		s.filter.open.Add(-1)
	}
	return nil
}

// openWithFilter starts a server with one modifying filter and the given content rules.
func openWithFilter(t *testing.T, f *fakeFilter, skip bool, rules string) *testServer {
	return open(t, func(o *smtp.Options) {
		o.Policy.Inspection.Filters = filter.Chain{{Name: "look", FailOpen: skip, Modifies: true, Filter: f}}
		if rules != "" {
			env, err := policy.New(policy.Names{Filters: []string{"look"}})
			if err != nil {
				t.Fatal(err)
			}
			c, err := env.Condition(rules, policy.ContentStageGroups()...)
			if err != nil {
				t.Fatal(err)
			}
			o.Policy.Content = smtp.ContentRules{{Name: "spam", If: c, Verdict: policy.Reject}}
		}
	})
}

func TestFilterFindingsAreVisibleToRules(t *testing.T) {
	f := &fakeFilter{find: func(m *filter.Mail, content string) (filter.Finding, error) {
		if m.Client.IP.String() != "127.0.0.1" || m.Client.Port == 0 || m.Client.Helo != "x" || m.Envelope.Recipients[0].Address.Local != "b" || m.ID == "" {
			t.Errorf("the filter got %+v, want the client, the recipient and an ID", m)
		}
		return filter.Finding{Score: float64(strings.Count(content, "spam")), Found: "words"}, nil
	}}
	h := openWithFilter(t, f, false, `filters.look.score > 2 && filters.look.found == "words"`)
	c := h.dial()
	c.expectReply("220")
	c.command("EHLO x", "250")
	c.sendTo("Subject: x\r\n\r\nspam spam spam\r\n", "550", "b")
	c.sendTo("Subject: x\r\n\r\nspam spam\r\n", "250", "b")
	c.sendTo("Subject: x\r\n\r\n"+strings.Repeat("a line of a large message\r\n", 20_000)+"spam spam spam\r\n", "550", "b")
	if h.count() != 1 || f.open.Load() != 0 || !strings.Contains(h.log.String(), `found="look: 2.0 words"`) {
		t.Errorf("%d messages queued and %d scans open, want 1, 0 and the finding in the log:\n%s", h.count(), f.open.Load(), h.log)
	}
}

// A message that is too large for a filter is rejected permanently, since a retry cannot help, unless the
// filter may be skipped.
func TestTooLargeForAFilter(t *testing.T) {
	for skip, want := range map[bool]string{false: "552 5.3.4", true: "250"} {
		h := openWithFilter(t, &fakeFilter{find: func(*filter.Mail, string) (filter.Finding, error) {
			return filter.Finding{}, fmt.Errorf("%w: too large", filter.ErrCannotScan)
		}}, skip, "")
		c := h.dial()
		c.expectReply("220")
		c.command("EHLO x", "250")
		c.sendTo("x\r\n", want, "b")
	}
}

func TestMilterVerdictsAndChangesAreApplied(t *testing.T) {
	other := mail.Address{Local: "other", Domain: "example.org"}
	b := mail.Address{Local: "b", Domain: "example.org"}
	asks := map[string]filter.Finding{
		"reject": {Decision: policy.Decision{Verdict: policy.Reject, Reply: mail.Reply{Code: 550, Enhanced: "5.7.1", Text: "A virus"}}},
		"later":  {Decision: policy.Decision{Verdict: policy.Defer}},
		"drop":   {Decision: policy.Decision{Verdict: policy.Discard}},
		"nobody": {RemoveRcpt: []mail.Address{b, {Local: "c", Domain: "example.org"}}},
		"hold":   {Decision: policy.Decision{Verdict: policy.Hold}},
		"change": {
			Edits: []filter.Edit{
				{Kind: filter.EditAdd, Name: "X-Seen", Value: "  ü\n\t yes"},
				{Kind: filter.EditReplace, Index: 1, Name: "Subject", Value: " changed"}, {Kind: filter.EditInsert, Name: "X-Top", Value: " 1"},
			},
			Sender: &other, AddRcpt: []mail.Address{other}, RemoveRcpt: []mail.Address{b},
			Body: func() (io.ReadCloser, error) { return io.NopCloser(strings.NewReader("another\r\n")), nil },
		},
	}
	h := openWithFilter(t, &fakeFilter{find: func(_ *filter.Mail, content string) (filter.Finding, error) {
		for word, f := range asks {
			if strings.Contains(content, word) {
				return f, nil
			}
		}
		return filter.Finding{}, nil
	}}, false, "")
	c := h.dial()
	c.expectReply("220")
	c.command("EHLO x", "250")
	c.sendTo("Subject: reject\r\n\r\nx\r\n", "550 5.7.1 A virus", "b")
	c.sendTo("Subject: later\r\n\r\nx\r\n", "451 4.7.1", "b")
	c.sendTo("Subject: drop\r\n\r\nx\r\n", "250 2.0.0 Ok\r\n", "b")
	c.sendTo("Subject: nobody\r\n\r\nx\r\n", "250 2.0.0 Ok\r\n", "b", "c")
	if h.count() != 0 {
		t.Errorf("%d messages queued, want 0", h.count())
	}
	if a := h.accepted(idOf(t, c.sendTo("Subject: hold\r\n\r\nx\r\n", "250", "b"))); len(a.PolicyActions) != 1 ||
		!a.PolicyActions[0].Hold || a.PolicyActions[0].Rule != "look" {
		t.Errorf("treatments = %+v, want one hold by the filter", a.PolicyActions)
	}
	id := idOf(t, c.sendTo("Subject: change\r\nX-Old: 1\r\n\r\nx\r\n", "250", "b", "c"))
	a := h.accepted(id)
	if a.Envelope.From != other || len(a.Envelope.Recipients) != 2 ||
		a.Envelope.Recipients[0].Address.Local != "c" || a.Envelope.Recipients[1].Address != other {
		t.Errorf("envelope is from %s to %v, want the milter's sender and recipients", a.Envelope.From, a.Envelope.Recipients)
	}
	if _, stored := h.message(id); !strings.HasSuffix(stored, "+0000\r\nSubject: change\r\nX-Old: 1\r\n\r\nanother\r\n") {
		t.Errorf("stored content = %q, want the original header and the new body", stored)
	}
	var edits []string
	for _, e := range a.Header {
		edits = append(edits, e.Lines()...)
	}
	if strings.Join(edits, " ") != "+X-Top: 1 -Subject +Subject: changed +X-Seen:  ü yes" ||
		a.Header[0].Offset != 0 || a.Header[2].Insert != "X-Seen:  ü\r\n\t yes\r\n" {
		t.Errorf("header edits = %q, want X-Top inserted, Subject replaced and X-Seen added", edits)
	}
}

// A scan is closed when its client disconnects.
func TestFailingFilterDefersOrIsSkipped(t *testing.T) {
	for skip, want := range map[bool]string{false: "451 4.3.5", true: "250"} {
		f := &fakeFilter{find: func(*filter.Mail, string) (filter.Finding, error) { return filter.Finding{}, errors.New("no daemon") }}
		h := openWithFilter(t, f, skip, "")
		c := h.dial()
		c.expectReply("220")
		c.command("EHLO x", "250")
		c.sendTo("Subject: x\r\n\r\nx\r\n", want, "b")
		if !strings.Contains(h.log.String(), "no daemon") || f.open.Load() != 0 {
			t.Errorf("%d scans open, want 0 and the error in the log:\n%s", f.open.Load(), h.log)
		}
		c.command("MAIL FROM:<a@example.net>", "250")
		c.command("RCPT TO:<b@example.org>", "250")
		c.command("DATA", "354")
		c.write(strings.Repeat("a line of a large message\r\n", 20_000))
		_ = c.conn.Close()
		if err := h.server.Drain(t.Context()); err != nil {
			t.Fatal(err)
		}
		if f.open.Load() != 0 {
			t.Errorf("%d scans open, want 0", f.open.Load())
		}
	}
}

// fakeFilterConn counts how often it is closed.
type fakeFilterConn struct{ closes *atomic.Int32 }

func (c fakeFilterConn) Close() error {
	c.closes.Add(1)
	return nil
}

// A client that stays connected has one connection to a milter, however often the configuration is reloaded.
func TestReloadClosesConnectionsOfReplacedFilters(t *testing.T) {
	var p smtp.Policy
	h := open(t, func(o *smtp.Options) { p = o.Policy })
	c := h.dial()
	c.expectReply("220")
	c.command("EHLO x", "250")
	var dials, closes atomic.Int32
	const reloads = 3
	for i := range int32(reloads) {
		f := &fakeFilter{}
		f.find = func(m *filter.Mail, _ string) (filter.Finding, error) {
			if m.Session.Take(f) == nil {
				dials.Add(1)
			}
			m.Session.Put(f, fakeFilterConn{&closes})
			return filter.Finding{}, nil
		}
		p.Inspection.Filters = filter.Chain{{Name: "milter", Modifies: true, Filter: f}}
		h.server.SetPolicy(p)
		for range 2 {
			c.sendTo("Subject: x\r\n\r\ntext\r\n", "250", "b")
		}
		if dials.Load() != i+1 || closes.Load() != i {
			t.Fatalf("%d filter connections were opened and %d closed, want %d and %d", dials.Load(), closes.Load(), i+1, i)
		}
	}
	p.Inspection.Filters = nil
	h.server.SetPolicy(p)
	c.sendTo("Subject: x\r\n\r\ntext\r\n", "250", "b")
	if got := closes.Load(); got != reloads {
		t.Errorf("%d connections were closed after the last filter was removed, want %d", got, reloads)
	}
}
