package outgoing

import (
	"slices"
	"strings"
	"testing"

	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/rewrite"
)

// An empty result leaves the address unchanged.
func TestRewritesApplyOnlyToTheirTransport(t *testing.T) {
	s := &store{content: content}
	r := &Rules{Rewrites: rewriting(t, "", `address.domain == "corp.example" ? "outside@new.example" : ""`)}
	r.Rewrites[0].Places, r.Rewrites[0].Transports = rewrite.Headers|rewrite.EnvelopeFrom, []string{"smtp"}
	for transport, changed := range map[string]bool{"smtp": true, "boxes": false} {
		l := s.letter()
		l.From.Local, l.From.Domain, l.Transport = "a", "corp.example", transport
		f, got := prepare(t, r, l)
		if (f.From.String() == "outside@new.example") != changed || strings.Contains(got, "<outside@new.example>") != changed {
			t.Errorf("transport %s: sender %s, want sender and header rewritten: %v\n%s", transport, f.From, changed, got)
		}
		l = s.letter()
		l.From.Local, l.From.Domain, l.Transport = "a", "other.example", transport
		if f, _ := prepare(t, r, l); f.From.String() != "a@other.example" {
			t.Errorf("transport %s: sender = %s, want a@other.example unchanged", transport, f.From)
		}
	}
}

func TestTransportRulesSeeTheResultOfGeneralRules(t *testing.T) {
	edit := func(pattern, text string, transports ...string) rewrite.Edit {
		p, err := rewrite.ParsePattern(pattern)
		if err != nil {
			t.Fatal(err)
		}
		return rewrite.Edit{Name: text, Match: []rewrite.Pattern{p}, Action: rewrite.Replace, Text: text, Transports: transports}
	}
	r := &Rules{
		Rewrites: append(rewriting(t, "", `address.local + "@inside.example"`), rewriting(t, "", `address.local + "@outside.example"`)...),
		Edits:    rewrite.Edits{edit("/^From: b@inside/", "From: c@inside.example", "smtp"), edit("/^From: a@/", "From: b@old.example")},
	}
	r.Rewrites[1].Transports, r.Rewrites[1].Places = []string{"smtp"}, rewrite.From|rewrite.EnvelopeTo
	for transport, want := range map[string][2]string{"smtp": {"c@outside.example", "to@outside.example"}, "other": {"b@inside.example", "to@old.example"}} {
		l := (&store{content: "From: a@old.example\r\n\r\nx\r\n"}).letter()
		l.Transport = transport
		to := []mail.Recipient{{Address: mail.Address{Local: "to", Domain: "old.example"}}}
		err := r.RewriteRecipients(transport, to, func(int) *policy.Input { return l.PolicyInput }, false)
		if _, got := prepare(t, r, l); err != nil || got != "From: "+want[0]+"\r\n\r\nx\r\n" || to[0].Address.String() != want[1] {
			t.Errorf("%s: got %q to %v, %v; want %v", transport, got, to, err, want)
		}
	}
}

// The signature covers the edited header, whatever the sender has put into the fields that the edit copies.
func TestHeaderEditsPrecedeSigning(t *testing.T) {
	dir, record := keys(t)
	p, err := rewrite.ParsePattern("/^Subject:(.*)/")
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"Subject: [tag]$1", "Subject: [tag] \u00fc$1", "Subject: [tag]\r\n\r\nBcc: x$1"} {
		r := &Rules{Signers: []Signer{signer(t, dir)}, Edits: rewrite.Edits{{Name: "tag", Match: []rewrite.Pattern{p}, Action: rewrite.Replace, Text: text}}}
		for _, subject := range []string{"a\r\n b", "a\r\nSubject: b", "Gr\xfc\xdfe", strings.Repeat("a", 989), strings.Repeat("long\r\n ", 5000) + "a"} {
			_, got := prepare(t, r, (&store{content: "From: a@corp.example\r\nSubject: " + subject + "\r\n\r\nx\r\n"}).letter())
			head, body, _ := strings.Cut(got, "\r\n\r\n")
			tooLong := slices.ContainsFunc(strings.Split(head, "\r\n"), func(line string) bool { return len(line) > 998 })
			if body != "x\r\n" || tooLong || strings.Contains(head, "\nBcc") ||
				strings.Count(head, "[tag]") != 1+strings.Count(subject, "Subject:") || len(verify(t, got, record)) != 1 {
				t.Errorf("%q for %.20q gave\n%.900s", text, subject, got)
			}
		}
	}
}
