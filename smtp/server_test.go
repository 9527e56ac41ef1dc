package smtp_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	netsmtp "net/smtp"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	gosmtp "github.com/emersion/go-smtp"
	"github.com/google/go-cmp/cmp"

	"quorumta/internal/testenv"
	"quorumta/mail"
	"quorumta/queue/query"
	"quorumta/smtp"
)

func TestAMessageIsAccepted(t *testing.T) {
	h := open(t, nil)
	c := h.dial()
	c.expectReply("220 relay1.example.com ESMTP")
	c.command("EHLO client.example.net", "250-relay1.example.com")
	c.command("MAIL FROM:<Alice@example.NET> RET=HDRS ENVID=e+2B1 BODY=8BITMIME SIZE=100", "250")
	c.command("RCPT TO:<bob@example.org> NOTIFY=SUCCESS,FAILURE ORCPT=rfc822;Bob+40example.org", "250")
	c.command("DATA", "354")
	const content = "Message-ID: <1@x>\r\nSubject: =?utf-8?q?a?=\r\n b\r\n\r\nhello\r\n..dots\r\n"
	id := idOf(t, c.command(strings.ReplaceAll(content, "\r\n..", "\r\n...")+".", "250 2.0.0 Ok: queued as "))
	c.command("QUIT", "221")
	c.expectClose()

	_, stored := h.message(id)
	pattern := `^Received: from client\.example\.net \(\[127\.0\.0\.1\]\)\r\n` +
		`\tby relay1\.example\.com with ESMTP id ` + string(id) + `\r\n` +
		`\tfor <bob@example\.org>;\r\n\t\w{3}, \d+ \w{3} \d{4} \d\d:\d\d:\d\d \+0000\r\n`
	received := regexp.MustCompile(pattern).FindString(stored)
	if received == "" || stored[len(received):] != content {
		t.Errorf("stored content = %q, want a Received field and the original content", stored)
	}
	want := mail.Envelope{
		From:     mail.Address{Local: "Alice", Domain: "example.net"},
		Return:   mail.ReturnHeaders,
		EnvID:    "e+1",
		EightBit: true,
		Recipients: []mail.Recipient{{
			Address:  mail.Address{Local: "bob", Domain: "example.org"},
			Notify:   mail.NotifySuccess | mail.NotifyFailure,
			Original: "rfc822;Bob@example.org",
		}},
	}
	a := h.accepted(id)
	if diff := cmp.Diff(want, a.Envelope); diff != "" {
		t.Errorf("unexpected difference:\n%s", diff)
	}
	if a.HeaderID != "<1@x>" || a.Subject != "=?utf-8?q?a?= b" || a.Client.Protocol != "ESMTP" || a.Client.Listener != "mx" || a.Rules[0] != "inbound" {
		t.Errorf("Accepted = %+v, want the message ID, subject, protocol, listener and rule recorded", a)
	}
	if log := h.log.String(); !strings.Contains(log, "msg=accepted id="+string(id)+" from=Alice@example.net to=bob@example.org") {
		t.Errorf("the log has no accepted record: %s", log)
	}
}

func TestRelayingIsRefused(t *testing.T) {
	h := open(t, nil)
	c := h.dial()
	c.expectReply("220")
	c.command("EHLO x", "250")
	c.command("MAIL FROM:<a@example.org>", "250 2.1.0")
	c.command("RCPT TO:<b@elsewhere.example>", "550 5.7.1")
	c.command("RCPT TO:<@example.org:b@elsewhere.example>", "550 5.7.1")
	c.command(`RCPT TO:<"b@elsewhere.example"@example.com>`, "550 5.7.1")
	c.command("RCPT TO:<b%elsewhere.example@example.com>", "550 5.7.1")
	c.command("RCPT TO:<b@>", "501 5.1.3")
	c.command("DATA", "554 5.5.1")
	if h.count() != 0 {
		t.Error("something was queued")
	}
}

func TestPostmasterIsAlwaysAccepted(t *testing.T) {
	owner := mail.Address{Local: "ops", Domain: "corp.example"}
	h := open(t, func(o *smtp.Options) { o.Postmaster = owner })
	for _, to := range []string{"postmaster", "PostMaster", "postmaster@relay1.example.com"} {
		c := h.dial()
		c.expectReply("220")
		c.command("EHLO x", "250")
		c.command("MAIL FROM:<>", "250")
		c.command("RCPT TO:<"+to+">", "250")
		c.command("DATA", "354")
		id := idOf(t, c.command("x\r\n.", "250"))
		if got := h.accepted(id).Envelope.Recipients[0].Address; got != owner {
			t.Errorf("%s was accepted for %s, want %s", to, got, owner)
		}
	}
	c := h.dial()
	c.expectReply("220")
	c.command("EHLO x", "250")
	c.command("MAIL FROM:<>", "250")
	c.command("RCPT TO:<postmaster@elsewhere.example>", "550 5.7.1")
}

func TestPolicyErrorYields4xx(t *testing.T) {
	h := open(t, func(o *smtp.Options) { o.Policy = testPolicy(t, `1 / message.size > 0`) })
	c := h.dial()
	c.expectReply("220")
	c.command("EHLO x", "250")
	c.command("MAIL FROM:<a@example.net>", "250")
	c.command("RCPT TO:<b@example.org>", "451 4.3.5")
}

// An address that was just added to a table is not rejected permanently.
func TestRejectionIsTemporaryWhileTableChanges(t *testing.T) {
	var changing atomic.Bool
	changing.Store(true)
	h := open(t, func(o *smtp.Options) {
		o.Policy = testPolicy(t, `rcpt.domain == "example.org"`)
		o.Policy.Sources.TablesChangedSince = func(time.Time) bool { return changing.Load() }
	})
	c := h.dial()
	c.expectReply("220")
	c.command("EHLO x", "250")
	c.command("MAIL FROM:<a@example.net>", "250")
	c.command("RCPT TO:<b@example.org>", "250")
	c.command("RCPT TO:<b@new.example>", "451 4.3.0")
	changing.Store(false)
	c.command("RCPT TO:<b@new.example>", "550 5.7.1")
}

func TestLoopIsRefused(t *testing.T) {
	h := open(t, func(o *smtp.Options) { o.Limits.MaxReceivedFields = 3 })
	c := h.dial()
	c.expectReply("220")
	c.command("EHLO x", "250")
	id := c.send(strings.Repeat("Received: x\r\n", 3) + "\r\nReceived: no\r\n")
	if id == "" {
		t.Fatal("no id")
	}
	for _, before := range []string{"", "X: " + strings.Repeat("a\r\n ", 20_000) + "\r\n"} {
		c.command("MAIL FROM:<a@example.net>", "250")
		c.command("RCPT TO:<b@example.org>", "250")
		c.command("DATA", "354")
		c.command(before+strings.Repeat("Received: x\r\n", 4)+"\r\nx\r\n.", "554 5.4.6")
	}
	if h.count() != 1 {
		t.Errorf("%d messages queued, want 1", h.count())
	}
}

func TestLargeMessageByChunks(t *testing.T) {
	h := open(t, nil)
	c := h.dial()
	c.expectReply("220")
	line := strings.Repeat("0123456789", 7) + "\r\n"
	chunk := strings.Repeat(line, 5000)
	c.write("EHLO x\r\nMAIL FROM:<a@example.net>\r\nRCPT TO:<b@example.org>\r\n")
	go func() {
		for range 10 {
			fmt.Fprintf(c.conn, "BDAT %d\r\n%s", len(chunk), chunk)
		}
		fmt.Fprint(c.conn, "BDAT 0 LAST\r\n")
	}()
	for range 3 + 10 {
		c.expectReply("250")
	}
	id := idOf(t, c.expectReply("250 2.0.0 Ok: queued as "))
	_, stored := h.message(id)
	if !strings.HasSuffix(stored, "\r\n"+strings.Repeat(chunk, 10)) {
		t.Errorf("the %d stored octets do not end in the ten chunks", len(stored))
	}
}

func TestGoSMTPAsClient(t *testing.T) {
	h := open(t, func(o *smtp.Options) { o.Listeners[0].TLS, o.TLS = smtp.TLSRequire, serverTLS(t) })
	c, err := gosmtp.DialStartTLS(h.address(), &tls.Config{InsecureSkipVerify: true})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	const content = "Subject: x\r\n\r\nhello\r\n.dot\r\n"
	if err := c.SendMail("a@example.net", []string{"b@example.org", "c@example.org"}, strings.NewReader(content)); err != nil {
		t.Fatal(err)
	}
	if err := c.Quit(); err != nil {
		t.Fatal(err)
	}
	page, err := h.queue.List(t.Context(), query.Selection{}, "", 10)
	if err != nil || len(page.Messages) != 1 {
		t.Fatalf("List() = %v, %v; want one message", page, err)
	}
	id := page.Messages[0].Accepted.ID
	_, stored := h.message(id)
	if !strings.Contains(stored, " with ESMTPS id "+string(id)+"\r\n\ttls TLS_") || strings.Contains(stored, "for <") || !strings.HasSuffix(stored, content) {
		t.Errorf("stored content = %q, want a Received field with TLS and without \"for\", and the content", stored)
	}
	if got := h.accepted(id).Client.TLS; !strings.HasPrefix(got, "TLS 1.3 TLS_") {
		t.Errorf("recorded TLS = %q, want TLS 1.3 and a cipher", got)
	}
}

func TestWithNetSMTP(t *testing.T) {
	h := open(t, nil)
	content := []byte("Subject: x\r\n\r\nhello\r\n")
	if err := netsmtp.SendMail(h.address(), nil, "a@example.net", []string{"b@example.org"}, content); err != nil {
		t.Fatal(err)
	}
	if h.count() != 1 {
		t.Error("the message was not queued")
	}
}

func TestTLSModes(t *testing.T) {
	insecure := &tls.Config{InsecureSkipVerify: true}
	h := open(t, func(o *smtp.Options) {
		o.TLS = serverTLS(t)
		o.Listeners = []smtp.Listener{
			{Name: "offer", Address: "127.0.0.1:0", TLS: smtp.TLSOffer},
			{Name: "require", Address: "127.0.0.1:0", TLS: smtp.TLSRequire},
			{Name: "implicit", Address: "127.0.0.1:0", TLS: smtp.TLSImplicit},
		}
	})
	addresses := h.server.Addresses()

	c := h.dial()
	c.expectReply("220")
	if !strings.Contains(c.command("EHLO x", "250"), "STARTTLS") {
		t.Error("STARTTLS is not offered")
	}
	c.command("MAIL FROM:<a@example.net>", "250")
	c.command("STARTTLS now", "501 5.5.4")
	c.command("STARTTLS", "220")
	secured := tls.Client(c.conn, insecure)
	c.conn = secured
	c.command("MAIL FROM:<a@example.net>", "503 5.5.1") // state from before STARTTLS is discarded
	if strings.Contains(c.command("EHLO x", "250"), "STARTTLS") {
		t.Error("STARTTLS is offered under TLS")
	}
	c.command("STARTTLS", "503 5.5.1")
	c.send("x\r\n")

	injected := h.dial()
	injected.expectReply("220")
	injected.command("EHLO x", "250")
	injected.write("STARTTLS\r\nEHLO evil\r\n")
	injected.expectReply("521 5.5.1")
	injected.expectClose()

	required, err := net.Dial("tcp", addresses[1].String())
	if err != nil {
		t.Fatal(err)
	}
	defer required.Close()
	c = &client{t: t, conn: required}
	c.expectReply("220")
	c.command("EHLO x", "250")
	c.command("MAIL FROM:<a@example.net>", "530 5.7.0")

	implicit, err := tls.Dial("tcp", addresses[2].String(), insecure)
	if err != nil {
		t.Fatal(err)
	}
	defer implicit.Close()
	c = &client{t: t, conn: implicit}
	c.expectReply("220")
	c.command("EHLO x", "250")
	c.send("x\r\n")
	c.command("QUIT", "221")
}

// REQUIRETLS is offered only over TLS, and is recorded in the envelope. "TLS-Required: No" is recorded only
// without REQUIRETLS (RFC 8689, section 4.1).
func TestRequireTLS(t *testing.T) {
	h := open(t, func(o *smtp.Options) {
		o.TLS = serverTLS(t)
		o.Listeners = []smtp.Listener{{Name: "mx", Address: "127.0.0.1:0", TLS: smtp.TLSOffer}}
	})
	c := h.dial()
	c.expectReply("220")
	if strings.Contains(c.command("EHLO x", "250"), "REQUIRETLS") {
		t.Error("REQUIRETLS is offered in the clear")
	}
	c.command("MAIL FROM:<a@example.net> REQUIRETLS", "555 5.5.4")
	c.command("STARTTLS", "220")
	c.conn = tls.Client(c.conn, &tls.Config{InsecureSkipVerify: true})
	if !strings.Contains(c.command("EHLO x", "250"), "REQUIRETLS") {
		t.Error("REQUIRETLS is not offered over TLS")
	}
	c.command("MAIL FROM:<a@example.net> REQUIRETLS=yes", "501 5.5.4")
	for _, m := range []struct {
		parameter, field   string
		required, optional bool
	}{
		{"", "", false, false},
		{" REQUIRETLS", "", true, false},
		{" REQUIRETLS", "TLS-Required: No\r\n", true, false},
		{"", "TLS-Required: No\r\n", false, true},
		{"", "tls-required:\r\n no \r\n", false, true},
		{"", "TLS-Required: Yes\r\n", false, false},
		{"", "Subject: x\r\n\r\nTLS-Required: No\r\n", false, false},
	} {
		c.command("MAIL FROM:<a@example.net>"+m.parameter, "250")
		c.command("RCPT TO:<b@example.org>", "250")
		c.command("DATA", "354")
		a := h.accepted(idOf(t, c.command(m.field+"\r\nhello\r\n.", "250 2.0.0 Ok: queued as ")))
		if a.Envelope.RequireTLS != m.required || a.Envelope.TLSOptional != m.optional {
			t.Errorf("parameter %q, header %q: Envelope = %+v, want the case's RequireTLS and TLSOptional", m.parameter, m.field, a.Envelope)
		}
	}
}

func TestProxyProtocol(t *testing.T) {
	h := open(t, func(o *smtp.Options) {
		o.Listeners = []smtp.Listener{
			{Name: "mx", Address: "127.0.0.1:0", Proxy: "loopback"},
			{Name: "other", Address: "127.0.0.1:0", Proxy: "nobody"},
		}
	})
	c := h.dial()
	c.write("PROXY TCP4 198.51.100.7 127.0.0.1 4321 25\r\n")
	c.expectReply("220")
	c.command("EHLO x", "250")
	if got := h.accepted(c.send("x\r\n")).Client.IP; got != "198.51.100.7" {
		t.Errorf("client IP = %s, want 198.51.100.7", got)
	}
	v2 := h.dial()
	v2.write("\r\n\r\n\x00\r\nQUIT\n\x21\x21\x00\x24" +
		"\x20\x01\x0d\xb8\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x01" +
		"\x20\x01\x0d\xb8\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x02\x10\xe1\x00\x19")
	v2.expectReply("220")
	v2.command("EHLO x", "250")
	id := v2.send("x\r\n")
	if _, stored := h.message(id); h.accepted(id).Client.IP != "2001:db8::1" || !strings.Contains(stored, "from x ([IPv6:2001:db8::1])") {
		t.Errorf("stored content = %q, want the client 2001:db8::1 recorded and in Received", stored)
	}
	without := h.dial()
	without.write("EHLO x\r\n")
	without.expectClose()

	conn, err := net.Dial("tcp", h.server.Addresses()[1].String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	c = &client{t: t, conn: conn}
	c.expectReply("220")
	c.command("PROXY TCP4 198.51.100.7 127.0.0.1 4321 25", "421 4.3.5")
	c.expectClose()
}

func TestConnectionLimits(t *testing.T) {
	h := open(t, func(o *smtp.Options) {
		o.Limits.PerClient, o.Limits.Connections = 2, 3
		o.Listeners[0].Proxy = "loopback"
	})
	from := func(ip string) *client {
		c := h.dial()
		c.write("PROXY TCP6 " + ip + " ::1 4321 25\r\n")
		return c
	}
	first := from("2001:db8::1")
	first.expectReply("220")
	from("2001:db8::2").expectReply("220")
	c := from("2001:db8::3") // the same /64 network
	c.expectReply("421 4.7.0 too many connections from your address")
	c.expectClose()
	// The slot of a rejected client is freed when its goroutine ends.
	received := ""
	for range 1000 {
		if received = from("2001:db8:0:1::1").line(); strings.HasPrefix(received, "220") {
			break
		}
	}
	if !strings.HasPrefix(received, "220") {
		t.Fatalf("heard %q, want 220", received)
	}
	c = from("2001:db8:0:2::1")
	c.expectReply("421 4.7.0 too many connections, try again later")
	c.expectClose()
	first.command("QUIT", "221")
	first.expectClose()
}

// This holds for the total and the per-address limit. A client that stalls is disconnected.
func TestConnectionRejectionIsSentOverTLS(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	h := open(t, func(o *smtp.Options) {
		o.TLS, o.Listeners[0].TLS = serverTLS(t), smtp.TLSImplicit
		o.Limits.PerClient, o.Limits.Connections = 1, 3
	})
	secured := func() *client {
		c := h.dial()
		c.conn = tls.Client(c.conn, &tls.Config{InsecureSkipVerify: true})
		return c
	}
	first := secured()
	first.expectReply("220")
	c := secured()
	c.expectReply("421 4.7.0 too many connections from your address")
	c.expectClose()
	h.server.SetLimits(smtp.Limits{Connections: 1})
	c = secured()
	c.expectReply("421 4.7.0 too many connections, try again later")
	c.expectClose()
	start := time.Now()
	unresponsive := h.dial()
	unresponsive.expectClose()
	if elapsed := time.Since(start); elapsed < 2*time.Second {
		t.Errorf("disconnected after %v, want at least 2s", elapsed)
	}
	first.command("QUIT", "221")
}

// Existing connections are still served, but slowly.
func TestMemoryPressureRejectsConnections(t *testing.T) {
	var pressed atomic.Bool
	h := open(t, func(o *smtp.Options) { o.MemoryPressure = pressed.Load })
	c := h.dial()
	c.expectReply("220")
	c.command("EHLO x", "250")
	pressed.Store(true)
	late := h.dial()
	late.expectReply("421 4.3.2 insufficient memory")
	late.expectClose()
	c.command("MAIL FROM:<a@example.net>", "250")
	c.command("RCPT TO:<b@example.org>", "250")
	c.command("DATA", "354")
	start := time.Now()
	c.write("x\r\n.\r\n")
	c.expectReply("250 2.0.0 Ok: queued as")
	if elapsed := time.Since(start); elapsed < 250*time.Millisecond {
		t.Errorf("the content was accepted within %v, want at least 250ms", elapsed)
	}
	pressed.Store(false)
	h.dial().expectReply("220")
}

func TestDescriptorShortageRejectsConnections(t *testing.T) {
	var overloaded atomic.Bool
	h := open(t, func(o *smtp.Options) { o.DescriptorPressure = func(net.Conn) bool { return overloaded.Load() } })
	c := h.dial()
	c.expectReply("220")
	overloaded.Store(true)
	late := h.dial()
	late.expectReply("421 4.3.2 server is too busy")
	late.expectClose()
	c.command("EHLO x", "250")
	overloaded.Store(false)
	h.dial().expectReply("220")
}

// New connections are subject to the new limits.
func TestLimitsCanBeReplaced(t *testing.T) {
	h := open(t, nil)
	old := h.dial()
	old.expectReply("220")
	h.server.SetLimits(smtp.Limits{MaxMessageBytes: 1000, Connections: 2})
	c := h.dial()
	c.expectReply("220")
	c.command("EHLO x", "250")
	c.command("MAIL FROM:<a@example.net> SIZE=1001", "552 5.3.4")
	old.command("EHLO x", "250")
	old.command("MAIL FROM:<a@example.net> SIZE=1001", "250")
	h.dial().expectReply("421 4.7.0 too many connections")
}

func TestDrain(t *testing.T) {
	h := open(t, nil)
	idle, busy := h.dial(), h.dial()
	idle.expectReply("220")
	busy.expectReply("220")
	idle.command("EHLO x", "250")
	busy.command("EHLO x", "250")
	busy.command("MAIL FROM:<a@example.net>", "250")
	drained := make(chan error, 1)
	go func() { drained <- h.server.Drain(context.Background()) }()
	idle.expectReply("421 4.3.2")
	idle.expectClose()
	busy.command("RCPT TO:<b@example.org>", "250")
	busy.command("DATA", "354")
	busy.write("x\r\n.\r\n")
	busy.expectReply("250 2.0.0 Ok: queued as")
	busy.expectReply("421 4.3.2")
	busy.expectClose()
	if err := <-drained; err != nil {
		t.Error(err)
	}
	if _, err := net.DialTimeout("tcp", h.address(), time.Second); err == nil {
		t.Error("the server is still listening after the drain")
	}
	if err := <-h.ended; err != nil {
		t.Error(err)
	}
	h.ended <- nil
}

func TestDrainClosesConnectionsAtDeadline(t *testing.T) {
	h := open(t, nil)
	c := h.dial()
	c.expectReply("220")
	c.command("EHLO x", "250")
	c.command("MAIL FROM:<a@example.net>", "250")
	ctx, cancel := context.WithCancel(t.Context())
	drained := make(chan error, 1)
	go func() { drained <- h.server.Drain(ctx) }()
	c.command("NOOP", "250")
	cancel()
	if err := <-drained; err != context.Canceled {
		t.Errorf("drain error = %v, want context.Canceled", err)
	}
}
