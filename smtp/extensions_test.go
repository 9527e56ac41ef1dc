package smtp_test

import (
	"net/netip"
	"strings"
	"testing"

	"quorumta/policy"
	"quorumta/smtp"
)

// A client outside an extension's network is not offered it, and is answered as if it were unknown.
func TestExtensionsByNet(t *testing.T) {
	run := func(net string) *client {
		return open(t, func(o *smtp.Options) {
			o.Policy = testPolicy(t, `rcpt.domain == "example.org"`)
			env, err := policy.NewEnv(map[string][]netip.Prefix{"inside": {netip.MustParsePrefix(net)}}, nil)
			if err != nil {
				t.Fatal(err)
			}
			o.Policy.Env = env
			o.Listeners[0].Extensions = map[string]string{"DSN": "inside", "CHUNKING": "inside", "PIPELINING": "inside", "SMTPUTF8": "inside"}
		}).dial()
	}
	c := run("127.0.0.0/8")
	c.expectReply("220")
	offered := c.command("EHLO x", "250")
	c.command("MAIL FROM:<a@example.net> RET=HDRS ENVID=1 SMTPUTF8", "250")
	c.command("RCPT TO:<b@example.org> NOTIFY=SUCCESS ORCPT=rfc822;c@example.org", "250")

	c = run("10.0.0.0/8")
	c.expectReply("220")
	withheld := c.command("EHLO x", "250")
	for _, keyword := range []string{"DSN", "CHUNKING", "PIPELINING", "SMTPUTF8"} {
		if !strings.Contains(offered, keyword) || strings.Contains(withheld, keyword) {
			t.Errorf("want %s offered only inside the network; inside:\n%s\noutside:\n%s", keyword, offered, withheld)
		}
	}
	for _, parameter := range []string{"RET=HDRS", "RET=nonsense", "ENVID=1", "SMTPUTF8"} {
		c.command("MAIL FROM:<a@example.net> "+parameter, "555 5.5.4")
	}
	c.command("MAIL FROM:<a@example.net> SIZE=10 BODY=8BITMIME", "250")
	for _, parameter := range []string{"NOTIFY=SUCCESS", "NOTIFY=NEVER", "ORCPT=rfc822;c@example.org"} {
		c.command("RCPT TO:<b@example.org> "+parameter, "555 5.5.4")
	}
	c.command("RCPT TO:<b@example.org>", "250")
	c.command("BDAT 3 LAST\r\nx\r", "500")
}

// 8-bit content is recorded as such whatever the client declares, because the next hop must be told (RFC 6152,
// section 3).
func TestEightBitContentIsDetected(t *testing.T) {
	h := open(t, func(o *smtp.Options) { o.Policy = testPolicy(t, `rcpt.domain == "example.org"`) })
	c := h.dial()
	c.expectReply("220")
	c.command("EHLO x", "250")
	for content, want := range map[string]bool{
		"Subject: x\r\n\r\nplain text": false, "\r\n" + strings.Repeat("x", 50) + "ü": true, "Subject: \xfc\r\n\r\nx": true,
	} {
		c.command("MAIL FROM:<a@example.net>", "250")
		c.command("RCPT TO:<b@example.org>", "250")
		c.command("DATA", "354")
		id := idOf(t, c.command(content+"\r\n.", "250 2.0.0 Ok: queued as "))
		if got := h.accepted(id).Envelope.EightBit; got != want {
			t.Errorf("EightBit for %q = %v, want %v", content, got, want)
		}
	}
}
