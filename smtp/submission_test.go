package smtp_test

import (
	"bufio"
	"fmt"
	netmail "net/mail"
	netsmtp "net/smtp"
	"strings"
	"testing"

	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/smtp"
	"quorumta/smtp/rules"
	"quorumta/smtp/smtptest"
)

// outgoingHeader returns the header of a message as it will be delivered.
func (h *testServer) outgoingHeader(id mail.MessageID) header.Header {
	h.t.Helper()
	_, stored := h.message(id)
	all, err := header.Read(bufio.NewReader(header.ApplyEdits(strings.NewReader(stored), h.accepted(id).Header)), 1<<20)
	if err != nil {
		h.t.Fatal(err)
	}
	return all
}

// Submitted mail is completed before any stage sees it, and the stage's edits apply too. The stored content is
// unchanged.
func TestSubmissionCompletes(t *testing.T) {
	h := open(t, func(o *smtp.Options) {
		o.Listeners[0].Submission = &smtp.Submission{From: "loopback",
			Domain: "web1.corp.example", HideClient: true, Remove: []string{"Received", "Bcc"}}
		o.Policy = testPolicy(t, `sender.address == "root@web1.corp.example" && rcpt.address in ["ann@web1.corp.example", "b@example.org"]`)
		o.Policy.Content = markingStage("viagra")
	})
	c := h.dial()
	c.expectReply("220")
	c.command("EHLO pod-7f", "250")
	for _, body := range []string{"nothing\r\n", "viagra\r\n"} {
		c.command("MAIL FROM:<root>", "250")
		c.command("RCPT TO:<ann>", "250")
		c.command("RCPT TO:<b@example.org>", "250")
		c.command("DATA", "354")
		const content = "Received: from web (web [127.0.0.21]) by pod-7f; Mon, 2 Mar 2026 08:00:00 +0000\r\nFrom: Cron <root>\r\nX-Inside: secret\r\nBcc: ann\r\n\r\n"
		id := idOf(t, c.command(content+body+".", "250"))
		if _, stored := h.message(id); !strings.HasSuffix(stored, content+body) {
			t.Errorf("stored content is\n%s\nwant the original", stored)
		}
		out := h.outgoingHeader(id)
		text := string(out.Bytes())
		if len(out.All("Received")) != 1 || !strings.HasPrefix(text, "Received: by relay1.example.com with ESMTP id "+string(id)) ||
			strings.Contains(text, "pod-7f") || strings.Contains(text, "127.0.0") {
			t.Errorf("the client is not hidden:\n%s", text)
		}
		if out.Get("From") != "From: Cron <root@web1.corp.example>\r\n" || out.Get("Date") == "" ||
			out.Get("Bcc") != "" || h.accepted(id).HeaderID != out.Get("Message-ID").Text() {
			t.Errorf("outgoing header is\n%s\nwant From qualified, Date and Message-ID added, and Bcc removed", text)
		}
		if marked := body != "nothing\r\n"; marked != (out.Get("X-Spam") != "") || marked != (out.Get("X-Inside") == "") {
			t.Errorf("the stage has no effect:\n%s", text)
		}
	}
}

// Relayed mail is unchanged, and may not use unqualified addresses.
func TestRelayedMailIsNotCompleted(t *testing.T) {
	h := open(t, func(o *smtp.Options) {
		o.Listeners[0].Submission = &smtp.Submission{From: "nobody", Domain: "x.example", HideClient: true, Remove: []string{"Bcc"}}
	})
	c := h.dial()
	c.expectReply("220")
	c.command("EHLO x", "250")
	c.command("MAIL FROM:<root>", "501 5.1.7")
	id := c.send("From: root\r\nBcc: ann\r\n\r\nx\r\n")
	if edits := h.accepted(id).Header; len(edits) > 0 {
		t.Errorf("header edits = %+v, want none", edits)
	}
	if _, stored := h.message(id); !strings.HasPrefix(stored, "Received: from x ([127.0.0.1])") {
		t.Errorf("stored content is\n%s\nwant a Received field that names the client", stored)
	}
}

// written holds messages as local programs write them.
var written = []string{
	"To: b@example.org\r\n",
	"From: root (Cron Daemon)\r\nTo: root\r\n",
	"From: Cron Daemon <root>\r\nTo: ann, \"Bob B.\" <bob>, c@example.org\r\nCc: team: dan, eve@example.org;\r\nReply-To: <ops>\r\nSender: www-data\r\n",
	"From: <\"night shift\">\r\nTo: undisclosed-recipients:;\r\n",
	"Date: Mon, 02 Mar 2026 08:00:00 +0100\r\nMessage-ID: <order-17@shop.example>\r\nFrom: Shop <shop@corp.example>\r\nTo: b@example.org\r\n",
	"From: a@example.net\r\nTo: b@example.org\r\nDate: Mon, 02 Mar 2026 08:00:00 +0100\r\nMessage-ID: <1@example.net>\r\nResent-From: ann\r\nResent-To: bob\r\n",
}

// TestSubmissionAsPostfix and TestSubmissionAsExim check that we complete messages as these servers do.
func TestSubmissionAsPostfix(t *testing.T) {
	completesAs(t, smtptest.StartPostfix(t, "", "myorigin = $myhostname", "local_header_rewrite_clients = permit_mynetworks"))
}

func TestSubmissionAsExim(t *testing.T) {
	completesAs(t, smtptest.StartExim(t, "", "acl_smtp_mail = accept control = submission/sender_retain\nsender_unqualified_hosts = *\nrecipient_unqualified_hosts = *"))
}

func completesAs(t *testing.T, peer *smtptest.ExternalServer) {
	h := open(t, func(o *smtp.Options) {
		o.Listeners[0].Submission = &smtp.Submission{Domain: smtptest.Domain}
		o.Policy = testPolicy(t, "true")
	})
	for i, text := range written {
		for _, address := range []string{h.address(), peer.Address} {
			if err := netsmtp.SendMail(address, nil,
				"root", []string{"inbox@" + smtptest.Domain}, fmt.Appendf(nil, "Subject: %d\r\n%s\r\nx\r\n", i, text)); err != nil {
				t.Fatal(err)
			}
		}
	}
	ours, theirs := map[string]string{}, map[string]string{}
	for _, id := range h.await(len(written)) {
		out := h.outgoingHeader(id)
		ours[out.Get("Subject").Text()] = normalizeHeader(t, out)
	}
	for _, text := range peer.AwaitMessages(t, len(written)) {
		out, err := header.Read(bufio.NewReader(strings.NewReader(text)), 1<<20)
		if err != nil {
			t.Fatal(err)
		}
		theirs[out.Get("Subject").Text()] = normalizeHeader(t, out)
	}
	for i, text := range written {
		if key := fmt.Sprint(i); ours[key] != theirs[key] {
			t.Errorf("for\n%swe produce\n%sbut the other server produces\n%s", text, ours[key], theirs[key])
		}
	}
}

// normalizeHeader normalizes a header for comparison.
func normalizeHeader(t *testing.T, h header.Header) string {
	var b strings.Builder
	for _, prefix := range []string{"", "Resent-"} {
		for _, name := range []string{"From", "Sender", "Reply-To", "To", "Cc"} {
			f := h.Get(prefix + name)
			if f == "" {
				continue
			}
			list, err := netmail.ParseAddressList(f.Text())
			if err != nil && !strings.Contains(f.Text(), ":;") {
				t.Errorf("cannot parse field %q: %v", f, err)
			}
			fmt.Fprintf(&b, "%s%s: %v\n", prefix, name, list)
		}
		for _, name := range []string{"Date", "Message-ID"} {
			text := h.Get(prefix + name).Text()
			if strings.Contains(text, "2026 08:00:00") || strings.Contains(text, "order-17") {
				fmt.Fprintf(&b, "%s%s: %s\n", prefix, name, text)
			} else if text != "" {
				fmt.Fprintf(&b, "%s%s: its own\n", prefix, name)
			}
		}
	}
	return b.String()
}

// The envelope and the header are completed for separate networks.
func TestSubmissionCompletesEnvelopeOrHeader(t *testing.T) {
	for _, c := range []struct {
		from, headersFrom, bareSender string
		completed                     bool
	}{{"loopback", "nobody", "250", false}, {"nobody", "loopback", "501", true}} {
		h := open(t, func(o *smtp.Options) {
			o.Listeners[0].Submission = &smtp.Submission{From: c.from, HeadersFrom: c.headersFrom, Domain: "x.example"}
		})
		client := h.dial()
		client.expectReply("220")
		client.command("EHLO pod-7f", "250")
		client.command("MAIL FROM:<root>", c.bareSender)
		client.command("RSET", "250")
		out := h.outgoingHeader(client.send("From: root\r\n\r\ntext\r\n"))
		if (out.Get("Date") != "") != c.completed || strings.Contains(string(out.Get("From")), "@x.example") != c.completed {
			t.Errorf("%+v: the outgoing header is\n%s", c, out.Bytes())
		}
	}
}

// message.rcpt_commands counts rejected recipients too.
func TestRulesSeeTheNumberOfRcptCommands(t *testing.T) {
	c := open(t, func(o *smtp.Options) { o.Policy = testPolicy(t, "message.rcpt_commands == 3") }).dial()
	c.expectReply("220")
	c.command("EHLO pod-7f", "250")
	c.command("MAIL FROM:<a@example.org>", "250")
	for _, want := range []string{"550", "550", "250", "550"} {
		c.command("RCPT TO:<b@example.org>", want)
	}
}

func TestBlindCopiesOfOwnClientsAreRemoved(t *testing.T) {
	const fields = "bcc: a@example.org,\r\n b@example.org\r\nResent-Bcc: c@example.org\r\nTo: root\r\n\r\nBcc: text\r\n"
	for name, c := range map[string]struct {
		own     bool
		setUp   func(*smtp.Listener)
		removed bool
	}{
		"own":         {true, func(*smtp.Listener) {}, true},
		"not in from": {true, func(l *smtp.Listener) { l.Submission = &smtp.Submission{From: "nobody"} }, true},
		"kept":        {true, func(l *smtp.Listener) { l.Submission = &smtp.Submission{From: "nobody", KeepBlindCopies: true} }, false},
		"strict":      {true, func(l *smtp.Listener) { l.Options.Strict = "loopback" }, false},
		"untrusted":   {false, func(*smtp.Listener) {}, false},
	} {
		t.Run(name, func(t *testing.T) {
			h := open(t, func(o *smtp.Options) {
				c.setUp(&o.Listeners[0])
				if c.own {
					o.Policy = testPolicy(t, "client.ip in nets.loopback")
				}
				o.Policy.Clients = &rules.Clients{Rcpt: o.Policy.Rcpt.(smtp.Rules)}
			})
			client := h.dial()
			client.expectReply("220")
			client.command("EHLO x", "250")
			for _, before := range []string{"", strings.Repeat("X-Padding: "+strings.Repeat("x", 900)+"\r\n", 50)} {
				out := h.outgoingHeader(client.send(before + fields))
				if (out.Get("Bcc") == "") != c.removed || (out.Get("Resent-Bcc") == "") != c.removed ||
					out.Get("To") != "To: root\r\n" || out.Get("Date") != "" {
					t.Errorf("after %d bytes, the header ends with %q; want Bcc removed = %v, and no other change", len(before), out[len(out)-1], c.removed)
				}
			}
		})
	}
}
