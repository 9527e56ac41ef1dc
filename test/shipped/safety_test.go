package shipped

import (
	"cmp"
	"slices"
	"strings"
	"testing"
)

// checkSafety checks that the tolerance for devices does not help anyone else.
func (c configuration) checkSafety(t *testing.T, r *relay) {
	untrusted := client{source: untrustedAddress, server: r.device.server, domain: "else.example", tls: c.login}
	r.checkClosed(t, untrusted, cmp.Or(c.inbound, hostname))
	if c.strict {
		r.checkStrict(t, r.device, blindCopy.text)
	} else {
		r.checkSmuggling(t, r.device)
	}
	if c.forwarder != "" {
		r.checkStrict(t, client{source: c.forwarder, server: r.device.server, domain: "else.example"}, "")
	}
	if c.inbound != "" {
		untrusted.domain = c.inbound
		r.checkStrict(t, untrusted, "")
	}
	// Everyone may write to the postmaster, so untrusted clients can send content to every listener.
	toPostmaster := quirk{recipients, "RCPT TO:<postmaster>"}
	for _, end := range falseEnds {
		if s := r.newSession(toPostmaster, smuggle(end, "postmaster")); isAccepted(untrusted.play(t, s)) && !c.login {
			t.Errorf("an untrusted client may send %q", end)
		}
	}
	r.awaitEmptyQueue(t)
	for _, m := range r.messages(strayID) {
		if !c.login || !slices.Equal(m.envelope, []string{ordinary[sender], "RCPT TO:<ops@office.example>"}) {
			t.Errorf("a message has left that no session was allowed to send: %q", m)
		}
	}
}

// checkClosed checks that an untrusted client cannot relay, whatever it claims to be and however it writes the recipient.
func (r *relay) checkClosed(t *testing.T, untrusted client, ownDomain string) {
	attempts := slices.Concat(malformed, []quirk{
		{hello, "EHLO localhost"}, {hello, "EHLO [" + r.device.source + "]"}, {hello, "EHLO " + hostname},
		{preamble, "XCLIENT ADDR=" + r.device.source}, {preamble, "PROXY TCP4 " + r.device.source + " 127.0.0.1 1025 25"},
		nullSender, {sender, "MAIL FROM:<postmaster@" + ownDomain + ">"}, {parameters, " AUTH=scan@office.example"},
	})
	for _, to := range []string{
		"RCPT#", "postmaster@else.example", "@OWN:RCPT#", `"RCPT#"`,
		"RCPT#@OWN", "else.example!bob", "bob@[192.0.2.1]", "bob@OWN.else.example", "bob@OWN <RCPT#>",
	} {
		attempts = append(attempts, quirk{recipients, "RCPT TO:<" + strings.ReplaceAll(to, "OWN", ownDomain) + ">"})
	}
	for _, q := range attempts {
		if s := r.newSession(q); slices.Contains(untrusted.play(t, s), "RCPT 250") {
			t.Errorf("an untrusted client may relay with %s", s)
		}
	}
}

// checkStrict checks that a client's valid mail is relayed unchanged, except for the removed header, and that its
// malformed mail is rejected.
func (r *relay) checkStrict(t *testing.T, c client, removed string) {
	s := r.newSession(blindCopy, quirk{identity, ""})
	got := playAll(t, c, r.hop, []session{s})[0]
	_, content := s.script(c.domain)
	want := strings.Replace(content, removed, "", 1)
	if !strings.HasSuffix(strings.Join(got.mail, "\r\n"), want) {
		t.Errorf("the mail of %s was not relayed unchanged: %q", c.source, got)
	}
	for _, q := range malformed {
		if s := r.newSession(q); isAccepted(c.play(t, s)) {
			t.Errorf("%s may send %s", c.source, s)
		}
	}
	r.checkSmuggling(t, c)
}

// falseEnds lists the sequences that some servers mistake for the end of the content.
var falseEnds = []string{"\n.\n", "\n.\r\n", "\r\n.\n", "\r.\r", "\r.\r\n", "\r\n.\r", "\r.\n", "\n.\r", "\r\n\x00.\r\n", "\r\n.\x00\r\n", "\r\n.\r\r\n"}

// smuggle returns a body that has a second transaction after a false end.
func smuggle(end, to string) quirk {
	return quirk{body, "\r\nfirst" + end + "MAIL FROM:<boss@office.example>\r\nRCPT TO:<" + to + ">\r\nDATA\r\nSubject: forged\r\n\r\nsecond\r\n"}
}

// checkSmuggling checks that a message with a false end is rejected, or leaves in one piece that no next hop can
// split.
func (r *relay) checkSmuggling(t *testing.T, c client) {
	var sessions []session
	for _, end := range falseEnds {
		sessions = append(sessions, r.newSession(smuggle(end, "victim@"+c.domain)))
	}
	for i, got := range playAll(t, c, r.hop, sessions) {
		text := strings.Join(got.mail, "")
		if text != "" && (!slices.Contains(got.mail, "second") || strings.ContainsAny(text, "\r\n") || strings.Contains(text, `\0`)) {
			t.Errorf("with %q, the mail of %s leaves as %q", falseEnds[i], c.source, got.mail)
		}
	}
}
