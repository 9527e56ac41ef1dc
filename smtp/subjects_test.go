package smtp_test

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/filter"
	"quorumta/smtp"
	"quorumta/smtp/rules"
)

const (
	secretCode  = "K7Q2X9"
	codeMessage = "From: <a@example.net>\r\nSubject: Your code is " + secretCode + "\r\nX-Kind: login\r\n\r\nx\r\n"
)

// openWithSubjects starts a server that records subjects under a condition, and whose rules read the subject.
func openWithSubjects(t *testing.T, condition string, change func(*smtp.Options)) *testServer {
	return open(t, func(o *smtp.Options) {
		reads, err := o.Policy.Env.Condition(`fields.exists(f, f.contains("never")) || header["Subject"] == "never"`, policy.ContentStageGroups()...)
		if err != nil {
			t.Fatal(err)
		}
		o.Policy.Content = smtp.ContentRules{{Name: "reads", If: reads, Verdict: policy.Hold}}
		o.Policy.RecordSubjectIf, o.Policy.Inspection.StoredFields = contentCondition(t, o.Policy.Env, condition), []string{"subject"}
		if change != nil {
			change(o)
		}
	})
}

// recorded returns everything that is stored about a message besides its content.
func (h *testServer) recorded(id mail.MessageID) string {
	a := *h.accepted(id)
	a.Content = nil
	return fmt.Sprintf("%+v", a)
}

func TestSubjectIsRecordedByCondition(t *testing.T) {
	for condition, want := range map[string]bool{
		`true`: true, `false`: false,
		`sender.domain != "example.net"`: false, `sender.domain != "example.com"`: true,
		`rcpt.local != "carl"`: false, `rcpt.local != "dora"`: true,
		`header["X-Kind"] != "login"`: false, `header["X-Kind"] != "invoice"`: true,
		`int(header["Subject"]) > 0`: false, // cannot be evaluated
	} {
		h := openWithSubjects(t, condition, nil)
		id := idOf(t, h.dialAndGreet().sendTo(codeMessage, "250", "bob", "carl"))
		// The subject, and the inputs for header and fields.
		if got := strings.Count(h.recorded(id)+h.log.String(), secretCode); want && got != 3 || !want && got != 0 {
			t.Errorf("with %s, the subject is recorded %d times in %s", condition, got, h.recorded(id))
		}
		if _, content := h.message(id); !strings.HasSuffix(content, codeMessage) {
			t.Errorf("with %s, the content is %q", condition, content)
		}
	}
}

func TestResponseToUnrecordedSubject(t *testing.T) {
	for _, condition := range []string{`sender.local != "login"`, `client.helo != "login.example"`, `true`} {
		h := openWithSubjects(t, condition, nil)
		c := h.dialAndGreet()
		for _, m := range []struct {
			from, field string
			response    bool
		}{
			{"", "X-Any: 1", true},
			{"MAILER-DAEMON@example.net", "X-Any: 1", true},
			{"a@example.net", "Content-Type: multipart/report; report-type=disposition-notification; boundary=b", true},
			{"a@example.net", "Auto-Submitted:\r\n Auto-Replied (vacation)", true},
			{"a@example.net", "Auto-Submitted: auto-generated\r\nIn-Reply-To: <1@example.org>", true},
			{"a@example.net", "X-Autoreply: yes", true},
			{"a@example.net", "Auto-Submitted: auto-generated", false},
			{"a@example.net", "Auto-Submitted: no\r\nIn-Reply-To: <1@example.org>", false},
		} {
			c.command("MAIL FROM:<"+m.from+">", "250")
			c.command("RCPT TO:<bob@example.org>", "250")
			c.command("DATA", "354")
			got := h.recorded(idOf(t, c.command(m.field+"\r\n"+codeMessage+".", "250")))
			if want := !m.response || condition == "true"; strings.Contains(got, secretCode) != want {
				t.Errorf("with %s, %+v is recorded as %s", condition, m, got)
			}
		}
	}
}

func TestJournalReportOfUnrecordedSubject(t *testing.T) {
	h := openWithSubjects(t, "false", journaling(t, aliases{}))
	id := idOf(t, h.dialAndGreet().sendTo(codeMessage, "250", "bob"))
	report := h.accepted(id).JournalReport
	if _, text := h.message(report); strings.Count(text, secretCode) != 3 {
		t.Errorf("the report lacks the subject in its header, envelope or attachment:\n%s", text)
	}
	if got := h.recorded(report); strings.Contains(got, secretCode) {
		t.Errorf("the report is recorded as %s", got)
	}
}

func TestRejectionOfUnrecordedSubject(t *testing.T) {
	refusals := make(chan smtp.Rejection, 1)
	h := openWithSubjects(t, "false", func(o *smtp.Options) {
		quoting := mail.Reply{Code: 550, Enhanced: "5.7.1", Text: "Unwanted: Your code is " + secretCode}
		o.Policy.Content = append(o.Policy.Content.(smtp.ContentRules), rules.Rule{Name: "quotes", Verdict: policy.Reject, Reply: quoting})
		o.OnRejected = func(r smtp.Rejection) { refusals <- r }
	})
	h.dialAndGreet().sendTo(codeMessage, "550 5.7.1 Unwanted: Your code is "+secretCode, "bob")
	if got := fmt.Sprintf("%+v", <-refusals) + h.log.String(); strings.Contains(got, secretCode) || strings.Count(got, "Unwanted: [subject]") != 2 {
		t.Errorf("the rejection is recorded and logged as %s", got)
	}
}

func TestChangedSubjectStaysInTheContent(t *testing.T) {
	tagging := func(o *smtp.Options) {
		field, err := o.Policy.Env.Template(`Subject: [TAG] ${header["Subject"]}`, policy.ContentStageGroups()...)
		if err != nil {
			t.Fatal(err)
		}
		o.Policy.Content = smtp.ContentRules{
			{Name: "tag", Effects: rules.Effects{Add: []rules.HeaderField{{Template: field}}, Remove: []string{"Subject", "X-Kind"}}},
		}
	}
	filtering := func(o *smtp.Options) {
		o.Policy.Inspection.Filters = filter.Chain{{Name: "tag", Modifies: true, Filter: &fakeFilter{find: func(*filter.Mail, string) (filter.Finding, error) {
			return filter.Finding{Edits: []filter.Edit{{Kind: filter.EditReplace, Index: 1, Name: "Subject", Value: " [TAG] Your code is " + secretCode}}}, nil
		}}}}
	}
	for name, change := range map[string]func(*smtp.Options){"rule": tagging, "filter": filtering} {
		h := openWithSubjects(t, "false", change)
		body := strings.Repeat("a line of the body\r\n", 20_000)
		id := idOf(t, h.dialAndGreet().sendTo(codeMessage+body, "250", "bob", "carl"))
		m, content := h.message(id)
		if strings.Count(content, "Subject:") != 1 || !strings.Contains(content, "\r\nSubject: [TAG] Your code is "+secretCode+"\r\n") ||
			!strings.HasSuffix(content, "\r\n\r\nx\r\n"+body) {
			t.Errorf("%s: the content starts with %q", name, content[:400])
		}
		if got := h.recorded(id); strings.Contains(got, secretCode) {
			t.Errorf("%s: the message is recorded as %s", name, got)
		}
		if name == "rule" && fmt.Sprint(m.Accepted.PolicyActions[0].Handling.Remove) != "[X-Kind]" {
			t.Errorf("the remaining actions are %+v, want only the removal of X-Kind", m.Accepted.PolicyActions)
		}
	}
}

// encodedCodeMessage has a subject that is longer than what the history and a reply keep of it.
var encodedCodeMessage = "From: <a@example.net>\r\nSubject: =?iso-8859-1?q?F=FCr_Sie?=" + strings.Repeat("\r\n and so on", 30) +
	" " + secretCode + strings.Repeat("\r\n and more", 30) + "\r\n\r\nx\r\n"

// ruleReadingSubject returns a content rule that matches encodedCodeMessage.
func ruleReadingSubject(t *testing.T, env *policy.Env) rules.Rule {
	c, err := env.Condition(`message.subject.startsWith("Für Sie and")`, policy.ContentStageGroups()...)
	if err != nil {
		t.Fatal(err)
	}
	return rules.Rule{Name: "reads", If: c}
}

func contentTemplate(t *testing.T, env *policy.Env, text string) *policy.Template {
	template, err := env.Template(text, policy.ContentStageGroups()...)
	if err != nil {
		t.Fatal(err)
	}
	return template
}

func TestDecodedSubjectIsRecordedOnlyIfAllowed(t *testing.T) {
	for condition, public := range map[string]bool{"true": true, "false": false} {
		h := openWithSubjects(t, condition, func(o *smtp.Options) {
			r := ruleReadingSubject(t, o.Policy.Env)
			r.Verdict = policy.Hold
			r.Effects.Add = []rules.HeaderField{{Template: contentTemplate(t, o.Policy.Env, "X-Original: ${message.subject}")}}
			o.Policy.Content, o.Policy.Inspection.StoredFields = smtp.ContentRules{r}, nil
		})
		id := idOf(t, h.dialAndGreet().sendTo(encodedCodeMessage, "250", "bob"))
		got := h.recorded(id) + h.log.String()
		if strings.Contains(got, secretCode) != public || !strings.Contains(got, "Hold:true") {
			t.Errorf("with %s, the message is recorded as %s", condition, got)
		}
		if _, content := h.message(id); !public && !strings.Contains(content, "\r\nX-Original: ") {
			t.Errorf("the added header is lost:\n%s", content)
		}
	}
}

func TestReplyThatQuotesDecodedSubject(t *testing.T) {
	for _, quote := range []string{"message.subject", "message.subject.lowerAscii()", "message.subject.substring(300, 330)"} {
		refusals := make(chan smtp.Rejection, 1)
		var live smtp.Options
		h := openWithSubjects(t, "false", func(o *smtp.Options) {
			r := ruleReadingSubject(t, o.Policy.Env)
			r.Verdict, r.Reply = policy.Reject, mail.Reply{Code: 550, Enhanced: "5.7.1"}
			r.ReplyText = contentTemplate(t, o.Policy.Env, "Unwanted: ${"+quote+"}")
			o.Policy.Content = smtp.ContentRules{r}
			o.OnRejected = func(r smtp.Rejection) { refusals <- r }
			live = *o
		})
		hasCode := func(text string) bool { return strings.Contains(strings.ToUpper(text), secretCode) }
		if reply := h.dialAndGreet().sendTo(encodedCodeMessage, "550 5.7.1 Unwanted: ", "bob"); !hasCode(reply) {
			t.Errorf("%s: the client got %q", quote, reply)
		}
		r := <-refusals
		if got := fmt.Sprintf("%+v", r) + h.log.String(); hasCode(got) || !strings.Contains(r.Reply, "Unwanted: [subject]") {
			t.Errorf("%s: the rejection is recorded and logged as %s", quote, got)
		}
		live.Policy.Sources.Replay = new(policy.Replay)
		replayer, err := smtp.NewReplayer(live)
		if err != nil {
			t.Fatal(err)
		}
		m := smtp.RecordedMail{Client: r.Client, Stage: r.Stage, From: r.From, To: r.To, Inputs: r.Inputs}
		if got := replayer.Replay(t.Context(), &m).GivenRecipients[0]; got.MissingInput != "message.subject" {
			t.Errorf("%s: the replay without content gives %+v, want an unknown result", quote, got)
		}
		m.Content = func(int64) (io.Reader, error) { return strings.NewReader(encodedCodeMessage), nil }
		if got := replayer.Replay(t.Context(), &m).GivenRecipients[0]; got.Verdict != policy.Reject || hasCode(got.Reply.Text) {
			t.Errorf("%s: the replay with content gives %+v", quote, got)
		}
	}
}

// A new rule about message.subject can be replayed against mail for which no rule read it.
func TestReplayDecodesRecordedSubject(t *testing.T) {
	var live smtp.Options
	h := open(t, func(o *smtp.Options) { live = *o })
	live.Policy.Content = smtp.ContentRules{ruleReadingSubject(t, live.Policy.Env)}
	live.Policy.Content.(smtp.ContentRules)[0].Verdict = policy.Reject
	live.Policy.Sources.Replay = new(policy.Replay)
	replayer, err := smtp.NewReplayer(live)
	if err != nil {
		t.Fatal(err)
	}
	c := h.dialAndGreet()
	for content, want := range map[string]string{
		"Subject: =?utf-8?q?F=C3=BCr_Sie?=\r\n\tand me\r\n\r\nx\r\n": "reject",
		"Subject: F\xfcr Sie and me\r\n\r\nx\r\n":                    "reject",
		codeMessage:        "accept",
		encodedCodeMessage: "message.subject",
	} {
		a := h.accepted(idOf(t, c.sendTo(content, "250", "b")))
		m := smtp.RecordedMail{
			Client: a.Client, Stage: "data", From: "a@example.net", To: []string{"b@example.org"}, Inputs: policy.RecordedInput(a.Inputs), Subject: a.Subject,
		}
		if n := replayer.Replay(t.Context(), &m).GivenRecipients[0]; string(n.Verdict)+n.MissingInput != want {
			t.Errorf("%.40q: %+v, want %s", content, n, want)
		}
	}
}
