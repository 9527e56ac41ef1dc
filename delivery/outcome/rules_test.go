package outcome

import (
	"errors"
	"io"
	"reflect"
	"strings"
	"testing"
	"time"

	"quorumta/delivery/dsn"
	"quorumta/delivery/retry"
	"quorumta/delivery/transport"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

var start = time.Date(2026, 11, 23, 12, 0, 0, 0, time.UTC)

// message returns a message accepted at start, with one recipient per error kind. Those with an error first
// failed an hour later.
func message(kinds ...event.ErrorKind) *state.Message {
	m := &state.Message{At: start, Accepted: event.Accepted{
		ID: "00000000000000000001", Envelope: mail.Envelope{From: mail.Address{Local: "s", Domain: "sender.example"}}, Size: 20,
	}}
	for _, kind := range kinds {
		r := state.Recipient{Address: mail.Address{Local: "r", Domain: "a.example"}, Error: kind}
		if kind != event.ErrorNone {
			r.FirstFailed = start.Add(time.Hour)
		}
		m.Recipients = append(m.Recipients, r)
	}
	return m
}

func attempt(m *state.Message) *Attempt {
	return &Attempt{Message: m, OpenContent: func() (io.ReadCloser, error) {
		return io.NopCloser(strings.NewReader("Subject: test\r\n\r\nbody\r\n")), nil
	}}
}

func rules(t *testing.T, list ...retry.Rule) Rules {
	t.Helper()
	r, err := retry.New(list, retry.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return Rules{Retry: r, DSN: &dsn.Builder{Hostname: "relay.example", Now: func() time.Time { return start }}}
}

func step(letter byte, cutoff, interval time.Duration) retry.Step {
	return retry.Step{Letter: letter, Cutoff: cutoff, Interval: interval, Factor: 1}
}

func TestRetryClockRestartsWhenErrorClassChanges(t *testing.T) {
	r := rules(t, retry.Rule{Name: "r", Steps: []retry.Step{step('F', time.Hour, 10*time.Minute), step('F', 96*time.Hour, 6*time.Hour)}})
	now := start.Add(3 * time.Hour) // two hours after the first failure
	for name, c := range map[string]struct {
		before, now event.ErrorKind
		kind        Result
		want        time.Duration
	}{
		"the host goes on failing":            {event.ErrorConnect, event.ErrorLost, Deferred, 6 * time.Hour},
		"the host is back and defers":         {event.ErrorConnect, event.ErrorContent, Deferred, 10 * time.Minute},
		"the message goes on failing":         {event.ErrorSender, event.ErrorContent, Deferred, 6 * time.Hour},
		"the address fails after the message": {event.ErrorContent, event.ErrorRecipient, Deferred, 10 * time.Minute},
		"the address goes on failing":         {event.ErrorRouting, event.ErrorRecipient, Deferred, 6 * time.Hour},
		"in doubt is the message's":           {event.ErrorTimeout, event.ErrorLost, InDoubt, 10 * time.Minute},
	} {
		m := message(c.before)
		m.Recipients[0].Tries = 8 // too many for an early retry
		v := []Verdict{{Outcome: c.kind, Kind: c.now}}
		first := r.Schedule(attempt(m), v, now)
		if got := first.Sub(now); got != c.want || v[0].Rule != "r" || v[0].ExpiresAt != start.Add(97*time.Hour) {
			t.Errorf("%s: next attempt after %v, want %v under rule r; verdict %+v", name, got, c.want, v[0])
		}
	}
}

func TestRuleWarningsOverrideDefaultsAndShareOneDSN(t *testing.T) {
	own := retry.Rule{Name: "own", Errors: patterns(t, "rcpt_4xx"), Steps: []retry.Step{step('F', 96*time.Hour, time.Hour)}, Warnings: retry.Warnings{}}
	r := rules(t, own)
	r.Warnings = retry.Warnings{time.Hour, 2 * time.Hour}
	m := message(event.ErrorConnect, event.ErrorConnect, event.ErrorRecipient)
	m.Recipients[1].WarningCount = 2
	now := start.Add(3*time.Hour + time.Minute)
	v := []Verdict{
		{Recipient: 0, Outcome: Deferred, Kind: event.ErrorConnect},
		{Recipient: 1, Outcome: Deferred, Kind: event.ErrorConnect},
		{Recipient: 2, Outcome: Deferred, Kind: event.ErrorRecipient, Reply: mail.Reply{Code: 451}},
	}
	r.Schedule(attempt(m), v, now)
	all, err := r.Events(attempt(m), 0, v, now)
	if err != nil || len(all) != 1 || all[0].DSN == nil {
		t.Fatalf("Events() = %+v, %v, want one Facts with a DSN", all, err)
	}
	steps := map[uint32][]uint32{}
	for _, e := range all[0].Events {
		if w, ok := e.(*event.Warned); ok {
			steps[w.Step] = w.Recipients
		}
	}
	// At 3 h three warnings are due: 1 h, 2 h and the repeated gap.
	if len(steps) != 3 || len(steps[1]) != 1 || len(steps[2]) != 1 || len(steps[3]) != 2 {
		t.Errorf("warned recipients by step = %v, want 1, 1 and 2 recipients in steps 1 to 3", steps)
	}
	if text := string(all[0].DSN.Content); strings.Count(text, "Final-Recipient:") != 2 {
		t.Errorf("want 2 recipients in the DSN, got:\n%s", text)
	}
}

func TestQuotaRuleExpiresLongUnreadMailbox(t *testing.T) {
	r := rules(t,
		retry.Rule{Name: "unread", Errors: patterns(t, "quota_30d")},
		retry.Rule{Name: "others", Steps: []retry.Step{step('F', 96*time.Hour, time.Hour)}})
	full := mail.Reply{Code: 452, Enhanced: "4.2.2"}
	day := 24 * time.Hour
	res := transport.Result{Rcpts: make([]mail.Reply, 2), Finals: []mail.Reply{full, full}, MailboxUnreadFor: []time.Duration{31 * day, 29 * day}}
	v := JudgeTransaction([]uint32{0, 1}, res, nil, Cause{}, classifier())
	r.Schedule(attempt(message(event.ErrorNone, event.ErrorNone)), v, start)
	if !v[0].Expired || v[0].Rule != "unread" || v[1].Expired || v[1].Rule != "others" {
		t.Errorf("verdicts = %+v, want only the first expired, by rule unread", v)
	}
}

func patterns(t *testing.T, name string) []retry.Pattern {
	t.Helper()
	p, err := retry.ParsePattern(name)
	if err != nil {
		t.Fatal(err)
	}
	return []retry.Pattern{p}
}

func TestDSNOmitsUnreadableContent(t *testing.T) {
	r := rules(t)
	m := message(event.ErrorNone)
	a := attempt(m)
	a.OpenContent = func() (io.ReadCloser, error) { return nil, errors.New("no disk") }
	v := []Verdict{{Outcome: Failed, Kind: event.ErrorRecipient, Reply: mail.Reply{Code: 550}}}
	all, err := r.Events(a, 1, v, start)
	if err != nil || len(all) != 1 || all[0].DSN == nil {
		t.Fatalf("Events() = %+v, %v, want one Facts with a DSN", all, err)
	}
}

// RET and ENVID are dropped, while REQUIRETLS applies to both delivery and the DSN.
func TestErrorAddressReplacesSenderAndKeepsRequireTLS(t *testing.T) {
	m := message(event.ErrorNone)
	m.Accepted.Envelope.Return, m.Accepted.Envelope.EnvID = mail.ReturnFull, "their"
	m.Accepted.Envelope.RequireTLS, m.Accepted.Envelope.Priority = true, 5
	a := attempt(m)
	a.Handling.ErrorsTo = &mail.Address{Local: "owner", Domain: "o.example"}
	want := mail.Envelope{From: *a.Handling.ErrorsTo, RequireTLS: true, Priority: 5}
	if got := a.Envelope(); !reflect.DeepEqual(*got, want) {
		t.Errorf("Envelope() = %+v, want %+v", *got, want)
	}
	r := rules(t, retry.Rule{Name: "r", Steps: []retry.Step{step('F', time.Hour, time.Minute)}})
	r.DSN.Return = mail.ReturnFull
	events, err := r.Events(a, 1, []Verdict{{Outcome: Failed, Kind: event.ErrorRecipient, Reply: mail.Reply{Code: 550, Text: "no"}}}, start)
	if err != nil || len(events) != 1 || events[0].DSN == nil {
		t.Fatalf("Events() = %+v, %v, want one Facts with a DSN", events, err)
	}
	report := events[0].DSN
	if to := report.Envelope.Recipients[0].Address; to != *a.Handling.ErrorsTo || !report.Envelope.RequireTLS {
		t.Errorf("DSN goes to %v with REQUIRETLS %t, want the error address and true", to, report.Envelope.RequireTLS)
	}
	if strings.Contains(string(report.Content), "\r\nbody\r\n") {
		t.Errorf("the DSN returns the body, want only headers:\n%s", report.Content)
	}
}
