package smtp_test

import (
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/queue/event"
	"quorumta/smtp"
	"quorumta/smtp/smtptest"
)

// openSubmission starts a server whose listener has the submission setting and accepts every recipient.
func openSubmission(t *testing.T, change func(*smtp.Options)) *testServer {
	return open(t, func(o *smtp.Options) {
		o.Listeners[0].Submission = &smtp.Submission{Domain: smtptest.Domain}
		o.Policy = testPolicy(t, "true")
		if change != nil {
			change(o)
		}
	})
}

// outgoingBody returns the body of a message as it will be delivered, with LF line endings.
func (h *testServer) outgoingBody(id mail.MessageID) string {
	_, stored := h.message(id)
	all, _ := io.ReadAll(header.ApplyEdits(strings.NewReader(stored), h.accepted(id).Header)) // reads from memory
	return smtptest.MessageBody(strings.ReplaceAll(string(all), "\r\n", "\n"))
}

// playDialogue sends lines on a new connection. It returns the last reply and true, or the first rejection.
func playDialogue(t *testing.T, address string, lines []string) (reply string, accepted bool) {
	c := dial(t, address)
	defer func() { _ = c.conn.Close() }()
	c.expectReply("220")
	for _, line := range lines {
		if reply = c.command(line, ""); reply[0] > '3' {
			return reply, false
		}
	}
	return reply, true
}

// sloppyDialogue generates a transaction for the recipient u<n>. strict reports that its commands are valid.
func sloppyDialogue(random *rand.Rand, n int) (lines []string, strict bool) {
	strict = true
	pick := func(valid string, sloppy ...string) string {
		if random.IntN(5) > 0 {
			return valid
		}
		strict = false
		return sloppy[random.IntN(len(sloppy))]
	}
	path := func(local string) string {
		address := local + pick("@"+smtptest.Domain, "", "@them.example.", " @ them.example")
		address = pick("", " ", "\t", "(Ann) ") + address + pick("", " ", " (Ann)", "\t", ",")
		if !strings.Contains(address, "@") { // Postfix can make the comma part of an unqualified local-part
			address = strings.Replace(address, ",", " ", 1)
		}
		return fmt.Sprintf(pick("<%s>", "<<%s>>", "<Ann <%s>>", `<"Miller, Ann" <%s>>`,
			"<Büro <%s> >", "<[PROD] a@b.example <%s>>", `"Ann"<%s>`, "<%s>>", "<%s>;", "<%s", "<<%s>", "<%s..>"), address)
	}
	if hello := pick("EHLO app.example", "", "HELO my printer", "EHLO (none)", "EHLO a@b", "EHLO\tapp", " HELO app"); hello != "" {
		lines = append(lines, hello)
	}
	lines = append(lines, pick("MAIL FROM:", "MAIL\tFROM:", " mail from:")+path("ann")+pick("", " AUTH=<>", " SIZE=9 SIZE=9", " X=1"))
	lines = append(lines, "RCPT TO:"+path(fmt.Sprint("u", n)), "DATA")
	pieces := []string{"Subject: x", "X-Job : 7", "", "the text", "  indented", "\tTo: a@b.example", "no field: text", "Büro: 2", ": x"}
	if random.IntN(4) == 0 {
		pieces, strict = append(pieces, "X-Job: 8\r", "\r", "10%\r20%", "a\r.\rb\r\r"), false
		lines[len(lines)-1] += "\r"
	}
	var content strings.Builder
	if random.IntN(10) == 0 {
		content.WriteString("From ann@them.example Mon Mar  2 08:00:00 2026\r\nSubject: mbox\r\n")
	}
	for range random.IntN(6) {
		content.WriteString(pieces[random.IntN(len(pieces))] + "\r\n")
	}
	return append(lines, content.String()+"end\r\n."), strict
}

// A submission listener accepts every generated dialogue that Postfix accepts, with the same envelope and body.
// A public listener accepts only the valid ones.
func TestSloppyDialoguesAsPostfix(t *testing.T) {
	postfix := smtptest.StartPostfix(t, "", "myorigin = $myhostname", "in_flow_delay = 0")
	tolerant, public := openSubmission(t, nil), open(t, func(o *smtp.Options) { o.Policy = testPolicy(t, "true") })
	random, ours, dialogues := rand.New(rand.NewPCG(1, 2)), map[string]string{}, map[string][]string{}
	const count = 400
	sloppy := 0
	for n := range count {
		lines, strict := sloppyDialogue(random, n)
		if reply, accepted := playDialogue(t, public.address(), lines); accepted != strict {
			t.Errorf("%q: the public listener replies %q", lines, reply)
		}
		if _, accepted := playDialogue(t, postfix.Address, lines); !accepted {
			continue
		}
		if !strict {
			sloppy++
		}
		reply, accepted := playDialogue(t, tolerant.address(), lines)
		if !accepted {
			t.Errorf("%q: Postfix accepts the message, but we reply %q", lines, reply)
			continue
		}
		id := idOf(t, reply)
		e := tolerant.accepted(id).Envelope
		to := e.Recipients[0].Address.String()
		ours[to], dialogues[to] = fmt.Sprintf("<%s> %q", e.From, tolerant.outgoingBody(id)), lines
	}
	for _, text := range postfix.AwaitMessages(t, len(ours)) {
		fields := header.ValuesByName([]byte(text))
		to := fields["delivered-to"]
		if theirs := fmt.Sprintf("%s %q", fields["return-path"], smtptest.MessageBody(text)); ours[to] != theirs {
			t.Errorf("%q: we send %s to %s, but Postfix delivers %s", dialogues[to], ours[to], to, theirs)
		}
	}
	t.Logf("Postfix accepted %d of %d dialogues, %d of them with malformed commands", len(ours), count, sloppy)
	if sloppy < count/4 {
		t.Errorf("only %d malformed dialogues were accepted, too few for a meaningful comparison", sloppy)
	}
}

// Only clients that submission or bare_lf applies to may skip EHLO, and neither may smuggle a message.
func TestToleranceDependsOnClient(t *testing.T) {
	for _, c := range []struct{ submission, bareLF, want string }{
		{"loopback", "", "250"}, {"nobody", "loopback", "250"}, {"nobody", "nobody", "503"},
	} {
		h := openSubmission(t, func(o *smtp.Options) {
			o.Listeners[0].Submission.From, o.Listeners[0].Options.BareLF = c.submission, c.bareLF
		})
		client := h.dial()
		client.expectReply("220")
		if client.command("MAIL FROM:<Ann <a@example.net>>", c.want); c.want != "250" {
			continue
		}
		client.command("RCPT TO:<b@example.org>", "250")
		client.command("DATA", "354")
		reply := client.command("x\n.\nMAIL FROM:<boss@example.net>\r\n.", map[bool]string{true: "521", false: "250"}[c.bareLF == ""])
		if c.bareLF != "" {
			if _, stored := h.message(idOf(t, reply)); !strings.HasPrefix(stored, "Received: from unknown (") || !strings.Contains(stored, "boss@") {
				t.Errorf("stored content is\n%s\nwant an unknown client and the whole text", stored)
			}
		}
	}
}

// Long lines are marked for repair only in the mail of trusted clients.
func TestLongLinesOfTrustedClientsAreMarked(t *testing.T) {
	for _, c := range []struct {
		from   string
		length int
		want   bool
	}{{"loopback", 998, false}, {"loopback", 999, true}, {"loopback", 1_100_000, true}, {"nobody", 999, false}} {
		h := openSubmission(t, func(o *smtp.Options) { o.Listeners[0].Submission.From = c.from })
		id := h.dialAndGreet().send("Subject: x\r\n\r\n" + strings.Repeat("x", c.length) + "\r\n")
		if got := slices.Contains(h.accepted(id).Rules, event.LongLinesMarker); got != c.want {
			t.Errorf("with submission from %s, a line of %d octets is marked = %t, want %t", c.from, c.length, got, c.want)
		}
	}
}

// A tolerated client that omits SMTPUTF8 gets it only if an accepted address needs it.
func TestUndeclaredUTF8(t *testing.T) {
	h := openSubmission(t, func(o *smtp.Options) { o.Policy = testPolicy(t, `rcpt.domain != "no.example"`) })
	c := h.dialAndGreet()
	for to, want := range map[string]string{"a@bücher.example": "a@xn--bcher-kva.example false", "jörg@example.org": "jörg@example.org true"} {
		c.command("MAIL FROM:<a@example.net>", "250")
		c.command("RCPT TO:<jörg@no.example>", "550")
		c.command("RCPT TO:<"+to+">", "250")
		c.command("DATA", "354")
		e := h.accepted(idOf(t, c.command("x\r\n.", "250"))).Envelope
		if got := fmt.Sprint(e.Recipients[0].Address, e.UTF8); got != want {
			t.Errorf("recipient and SMTPUTF8 are %s, want %s", got, want)
		}
	}
}

// Text without a header stays the body when a rule edits the header, even if it is longer than any header.
func TestTextWithoutHeaderSurvivesHeaderEdits(t *testing.T) {
	h := openSubmission(t, func(o *smtp.Options) { o.Policy.Content = markingStage("viagra") })
	text := "viagra\r\n" + strings.Repeat("a line of a log file\r\n", 60_000)
	id := h.dialAndGreet().send("Subject: x\r\n" + text)
	if out := h.outgoingHeader(id); out.Get("X-Spam") == "" || out.Get("Subject") == "" || h.outgoingBody(id) != strings.ReplaceAll(text, "\r\n", "\n") {
		t.Errorf("the header is\n%swant Subject and X-Spam in it, and the whole text as the body", out.Bytes())
	}
}
