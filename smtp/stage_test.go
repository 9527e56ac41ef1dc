package smtp_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"quorumta/delivery"
	"quorumta/delivery/retry"
	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/delivery/transport/smtpclient"
	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/policy"
	"quorumta/smtp"
)

// stage adapts a function to a stage.
type stage func(context.Context, *smtp.StageInput) (smtp.Decision, error)

func (s stage) Decide(ctx context.Context, m *smtp.StageInput) (smtp.Decision, error) {
	return s(ctx, m)
}

// markingStage is a stage that marks messages with a certain word anywhere in their body and removes an internal
// field. It leaves other messages alone.
func markingStage(word string) stage {
	return func(_ context.Context, m *smtp.StageInput) (smtp.Decision, error) {
		content, err := m.Content()
		if err != nil {
			return smtp.Decision{}, err
		}
		text, err := io.ReadAll(content)
		if err != nil || !strings.Contains(string(text), word) {
			return smtp.Decision{}, err
		}
		h, err := m.Header()
		if err != nil {
			return smtp.Decision{}, err
		}
		to := header.Header{}
		for _, f := range h {
			if !f.Is("X-Inside") {
				to = append(to, f)
			}
		}
		d := smtp.Decision{Header: append(to, "X-Spam: yes"),
			Rule: "mark"}
		return d, nil
	}
}

// deliver relays the mail of one test server to another.
func (h *testServer) deliver(to *testServer) {
	h.t.Helper()
	table, err := route.New(route.Options{Hostname: "relay1.example.com", Routers: []route.Router{{Name: "onward", Hosts: [][]string{{to.address()}}}}})
	if err != nil {
		h.t.Fatal(err)
	}
	rules, err := retry.New(nil, retry.Options{})
	if err != nil {
		h.t.Fatal(err)
	}
	d, err := delivery.New(delivery.Options{
		Process: h.queue.Process(), Queue: h.queue, Router: table, Retry: rules,
		Sites: site.Options{SMTP: smtpclient.Options{Hostname: "relay1.example.com"}}, Log: slog.New(slog.NewTextHandler(h.log, nil)),
	})
	if err != nil {
		h.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- d.Run(ctx) }()
	h.t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil && !errors.Is(err, context.Canceled) {
			h.t.Error(err)
		}
	})
}

// awaitMessage waits for the nth accepted message and returns it.
func (h *testServer) awaitMessage(n int) string {
	h.t.Helper()
	pattern := regexp.MustCompile(`msg=accepted id=(\w+)`)
	for deadline := time.Now().Add(30 * time.Second); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		if all := pattern.FindAllStringSubmatch(h.log.String(), -1); len(all) >= n {
			_, content := h.message(mail.MessageID(all[n-1][1]))
			return content
		}
	}
	h.t.Fatalf("message %d has not arrived", n)
	return ""
}

// A stage sees the whole content before the 250 reply. Its header edits are applied once on delivery.
func TestStageChangesTheHeader(t *testing.T) {
	receiver := open(t, nil)
	h := open(t, func(o *smtp.Options) { o.Policy.Content = markingStage("viagra") })
	h.deliver(receiver)
	c := h.dial()
	c.expectReply("220")
	c.command("EHLO x", "250")
	const top = "From: a@example.net\r\nX-Inside: secret\r\nSubject: x\r\n\r\n"
	long := strings.Repeat(strings.Repeat("x", 70)+"\r\n", 10_000) // three parts in the log
	for n, body := range []string{"buy viagra\r\n", long + "viagra\r\n", "nothing\r\n"} {
		id := c.send(top + body)
		want := top + body
		rules := "inbound"
		if n < 2 {
			want = "From: a@example.net\r\nSubject: x\r\nX-Spam: yes\r\n\r\n" + body
			rules = "inbound mark"
		}
		a := h.accepted(id)
		if got := strings.Join(a.Rules, " "); got != rules {
			t.Errorf("message %d: rules = %q, want %q", n, got, rules)
		}
		if got := receiver.awaitMessage(n + 1); !strings.HasSuffix(got, "+0000\r\n"+want) || strings.Count(got, "X-Spam") != strings.Count(want, "X-Spam") {
			t.Errorf("message %d arrived as\n%.600s\nwant\n%.600s", n, got, want)
		}
	}
}

// The edits are stored separately.
func TestHeaderEditsLeaveStoredContentUnchanged(t *testing.T) {
	h := open(t, func(o *smtp.Options) { o.Policy.Content = markingStage("viagra") })
	c := h.dial()
	c.expectReply("220")
	c.command("EHLO x", "250")
	const content = "X-Inside: secret\r\nSubject: x\r\n\r\nviagra\r\n"
	id := c.send(content)
	_, stored := h.message(id)
	if !strings.HasSuffix(stored, "+0000\r\n"+content) {
		t.Errorf("stored content = %q, want the original", stored)
	}
	edits := h.accepted(id).Header
	if len(edits) != 2 || edits[0].RemovePrefix != "X-Inside" || edits[1].Insert != "X-Spam: yes\r\n" ||
		!strings.HasPrefix(stored[edits[0].Offset:], "X-Inside") {
		t.Errorf("edits = %+v, want X-Inside removed and X-Spam added", edits)
	}
}

// The rejection is the reply to the end of the content, and nothing of the message remains.
func TestStageRefusesAfterTheDot(t *testing.T) {
	var do atomic.Value
	h := open(t, func(o *smtp.Options) {
		o.Policy.Content = stage(func(_ context.Context, m *smtp.StageInput) (smtp.Decision, error) {
			if m.Input.Size < 10 || len(m.Envelope.Recipients) != 1 {
				t.Errorf("the stage saw %d octets to %v, want at least 10 to one recipient", m.Input.Size, m.Envelope.Recipients)
			}
			return smtp.Decision{Decision: do.Load().(policy.Decision)}, nil
		})
	})
	c := h.dial()
	c.expectReply("220")
	c.command("EHLO x", "250")
	long := strings.Repeat(strings.Repeat("x", 70)+"\r\n", 10_000)
	for want, d := range map[string]policy.Decision{
		"550 5.7.1 Spam":                {Rule: "spam", Verdict: policy.Reject, Reply: mail.Reply{Code: 550, Enhanced: "5.7.1", Text: "Spam"}},
		"550 5.7.1 Refused by policy":   {Rule: "spam", Verdict: policy.Reject},
		"451 4.7.1 Deferred by policy,": {Rule: "spam", Verdict: policy.Defer},
		// An invalid decision is our error, and must never give a 250 for a lost message.
		"451 4.3.5":                          {Rule: "odd", Verdict: policy.Reject, Reply: mail.Reply{Code: 250, Text: "Ok"}},
		"451 4.3.5 Temporary policy failure": {Rule: "odd", Verdict: "perhaps"},
	} {
		do.Store(d)
		for _, content := range []string{"Subject: x\r\n\r\nspam\r\n", long} {
			c.command("MAIL FROM:<a@example.net>", "250")
			c.command("RCPT TO:<b@example.org>", "250")
			c.command("DATA", "354")
			c.command(content+".", want)
		}
	}
	if h.count() != 0 {
		t.Errorf("%d messages queued, want 0", h.count())
	}
	if log := h.log.String(); strings.Contains(log, "msg=accepted") ||
		!strings.Contains(log, `msg=refused stage=content client=127.0.0.1 helo=x from=a@example.net to=b@example.org rule=spam reply="550 5.7.1 Spam"`) {
		t.Error("the log does not say what was refused")
	}
	do.Store(policy.Decision{})
	c.send("Subject: x\r\n\r\nham\r\n")
}

// This includes a timeout. Content that can never be parsed is rejected.
func TestFailingStageDefersMail(t *testing.T) {
	for name, x := range map[string]struct {
		stage stage
		want  string
		log   string
	}{
		"slow": {func(ctx context.Context, _ *smtp.StageInput) (smtp.Decision, error) {
			<-ctx.Done()
			return smtp.Decision{}, ctx.Err()
		}, "451 4.3.5", "deadline exceeded"},
		"broken": {func(context.Context, *smtp.StageInput) (smtp.Decision, error) {
			return smtp.Decision{}, errors.New("no filter")
		}, "451 4.3.5", "no filter"},
		"adds no field": {func(context.Context, *smtp.StageInput) (smtp.Decision, error) {
			return smtp.Decision{Header: header.Header{"spam"}}, nil
		}, "451 4.3.5", "is not a valid header field"},
		"adds too much": {func(context.Context, *smtp.StageInput) (smtp.Decision, error) {
			return smtp.Decision{Header: header.Header{header.Field("X-Much: " + strings.Repeat("x", 1<<17))}}, nil
		}, "451 4.3.5", "bytes to the header"},
		"long header": {func(_ context.Context, m *smtp.StageInput) (smtp.Decision, error) {
			_, err := m.Header()
			return smtp.Decision{}, err
		}, "554 5.6.0", ""},
		"takes out too much": {func(context.Context, *smtp.StageInput) (smtp.Decision, error) {
			return smtp.Decision{Header: header.Header{}}, nil
		}, "554 5.6.0", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := open(t, func(o *smtp.Options) { o.Policy.Content, o.Policy.StageTimeout = x.stage, 50*time.Millisecond })
			c := h.dial()
			c.expectReply("220")
			c.command("EHLO x", "250")
			content := "Subject: x\r\n\r\nx\r\n"
			switch name {
			case "long header":
				content = strings.Repeat("X: "+strings.Repeat("x", 900)+"\r\n", 1200) + content
			case "takes out too much":
				content = strings.Repeat("X: y\r\n", 1200) + content
			}
			c.command("MAIL FROM:<a@example.net>", "250")
			c.command("RCPT TO:<b@example.org>", "250")
			c.command("DATA", "354")
			c.command(content+".", x.want)
			if h.count() != 0 || !strings.Contains(h.log.String(), x.log) {
				t.Errorf("%d messages queued, want 0 and the reason in the log:\n%s", h.count(), h.log)
			}
		})
	}
}

// A recipient stage has no content, and recipients that it does not accept are rejected.
func TestCustomStageDecidesRecipients(t *testing.T) {
	h := open(t, func(o *smtp.Options) {
		o.Policy.Rcpt = stage(func(_ context.Context, m *smtp.StageInput) (smtp.Decision, error) {
			if _, err := m.Content(); err == nil {
				t.Error("Content() succeeded in a recipient stage, want an error")
			}
			var d smtp.Decision
			switch m.Input.Rcpt.Local {
			case "known":
				d.Rule, d.Verdict = "known", policy.Accept
			case "unknown":
				d.Verdict, d.Reply = policy.Reject, mail.Reply{Code: 550, Enhanced: "5.1.1", Text: "Nobody"}
			case "broken":
				return d, errors.New("no table")
			}
			return d, nil
		})
	})
	c := h.dial()
	c.expectReply("220")
	c.command("EHLO x", "250")
	c.command("MAIL FROM:<a@example.net>", "250")
	c.command("RCPT TO:<known@example.org>", "250")
	c.command("RCPT TO:<unknown@example.org>", "550 5.1.1 Nobody")
	c.command("RCPT TO:<broken@example.org>", "451 4.3.5")
	c.command("RCPT TO:<other@example.org>", "550 5.7.1 Relaying denied")
	c.command("DATA", "354")
	if rules := h.accepted(idOf(t, c.command("x\r\n.", "250"))).Rules; len(rules) != 1 || rules[0] != "known" {
		t.Errorf("rules = %q, want known", rules)
	}
}
