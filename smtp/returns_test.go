package smtp_test

import (
	"strings"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/security/returnpath"
	"quorumta/smtp"
)

// No other address is treated as a return path.
func TestMailToOurReturnPathsIsReversed(t *testing.T) {
	rewriter := &returnpath.SRSRewriter{Domain: "srs.example.org", Secrets: [][]byte{[]byte("s")}, HashLength: 4, MaxAgeDays: 21, Separator: '='}
	tagger := &returnpath.BATVTagger{Keys: map[int][]byte{1: []byte("b")}, Key: 1, Days: 7}
	h := open(t, func(o *smtp.Options) {
		check, err := o.Policy.Env.Condition(`rcpt.domain == "example.org"`, returnpath.InboundVariableGroups()...)
		if err != nil {
			t.Fatal(err)
		}
		o.Policy.ReturnPaths = &returnpath.Rules{SRS: rewriter, BATV: tagger, Check: check}
	})
	forwarded, _ := rewriter.Forward(mail.Address{Local: "joe", Domain: "elsewhere.example"}, time.Now())
	tagged, _ := tagger.Tag(mail.Address{Local: "ann", Domain: "example.org"}, time.Now())
	c := h.dial()
	c.expectReply("220")
	c.command("EHLO x", "250")
	c.command("MAIL FROM:<>", "250")
	c.command("RCPT TO:<"+forwarded.String()+">", "250")
	c.command("RCPT TO:<"+tagged.String()+"> ORCPT=rfc822;first@example.org", "250")
	c.command("RCPT TO:<"+strings.Replace(forwarded.String(), "joe", "jim", 1)+">", "550 5.7.1")
	c.command("RCPT TO:<"+strings.Replace(tagged.String(), "ann", "bob", 1)+">", "550 5.7.1")
	c.command("RCPT TO:<ann@example.org>", "550 5.7.1")
	c.command("RCPT TO:<joe@elsewhere.example>", "550 5.7.1")
	embedded, _ := rewriter.Forward(mail.Address{Local: "joe%elsewhere.example", Domain: "example.org"}, time.Now())
	c.command("RCPT TO:<"+embedded.String()+">", "550 5.7.1 Relaying denied: the local part")
	c.command("DATA", "354")
	e := h.accepted(idOf(t, c.command("x\r\n.", "250")))
	got := e.Envelope.Recipients
	if len(got) != 2 || got[0].Address.String() != "joe@elsewhere.example" || got[0].Original != "rfc822;"+forwarded.String() ||
		got[1].Address.String() != "ann@example.org" || got[1].Original != "rfc822;first@example.org" {
		t.Errorf("recipients = %+v, want the reversed addresses with their originals", got)
	}
	if rules := strings.Join(e.Rules, " "); !strings.Contains(rules, "srs") {
		t.Errorf("rules = %s, want srs among them", rules)
	}
	c.command("MAIL FROM:<x@elsewhere.example>", "250")
	c.command("RCPT TO:<ann@example.org>", "250")
	c.command("RCPT TO:<prvs=1000abcdef=ann@example.org>", "250")
}
