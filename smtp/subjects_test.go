package smtp_test

import (
	"fmt"
	"strings"
	"testing"

	"quorumta/internal/policy"
	"quorumta/internal/policy/filter"
	"quorumta/mail"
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
		reads, err := o.Policy.Env.Condition(`fields.exists(f, f.contains("never")) || header["Subject"] == "never"`, policy.ContentFacts()...)
		if err != nil {
			t.Fatal(err)
		}
		o.Policy.Content = smtp.ContentRules{{Name: "reads", If: reads, Do: policy.Hold}}
		o.Policy.Subjects, o.Policy.Looks.Kept = contentCondition(t, o.Policy.Env, condition), []string{"subject"}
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
	refusals := make(chan smtp.Refusal, 1)
	h := openWithSubjects(t, "false", func(o *smtp.Options) {
		quoting := mail.Reply{Code: 550, Enhanced: "5.7.1", Text: "Unwanted: Your code is " + secretCode}
		o.Policy.Content = append(o.Policy.Content.(smtp.ContentRules), rules.Rule{Name: "quotes", Do: policy.Reject, Reply: quoting})
		o.Refused = func(r smtp.Refusal) { refusals <- r }
	})
	h.dialAndGreet().sendTo(codeMessage, "550 5.7.1 Unwanted: Your code is "+secretCode, "bob")
	if got := fmt.Sprintf("%+v", <-refusals) + h.log.String(); strings.Contains(got, secretCode) || strings.Count(got, "Unwanted: [subject]") != 2 {
		t.Errorf("the rejection is recorded and logged as %s", got)
	}
}

func TestChangedSubjectStaysInTheContent(t *testing.T) {
	tagging := func(o *smtp.Options) {
		field, err := o.Policy.Env.Template(`Subject: [TAG] ${header["Subject"]}`, policy.ContentFacts()...)
		if err != nil {
			t.Fatal(err)
		}
		o.Policy.Content = smtp.ContentRules{{Name: "tag", Effects: rules.Effects{Add: []rules.Field{{Written: field}}, Remove: []string{"Subject", "X-Kind"}}}}
	}
	filtering := func(o *smtp.Options) {
		o.Policy.Looks.Filters = filter.Chain{{Name: "tag", Modifies: true, Filter: &fakeFilter{find: func(*filter.Mail, string) (filter.Finding, error) {
			return filter.Finding{Edits: []filter.Edit{{Do: filter.Replace, At: 1, Name: "Subject", Value: " [TAG] Your code is " + secretCode}}}, nil
		}}}}
	}
	for name, change := range map[string]func(*smtp.Options){"rule": tagging, "filter": filtering} {
		h := openWithSubjects(t, "false", change)
		body := strings.Repeat("a line of the body\r\n", 20_000)
		id := idOf(t, h.dialAndGreet().sendTo(codeMessage+body, "250", "bob", "carl"))
		m, content := h.message(id)
		if strings.Count(content, "Subject:") != 1 || !strings.Contains(content, "\r\nSubject: [TAG] Your code is "+secretCode+"\r\n") || !strings.HasSuffix(content, "\r\n\r\nx\r\n"+body) {
			t.Errorf("%s: the content starts with %q", name, content[:400])
		}
		if got := h.recorded(id); strings.Contains(got, secretCode) {
			t.Errorf("%s: the message is recorded as %s", name, got)
		}
		if name == "rule" && fmt.Sprint(m.Accepted.Treatments[0].Handling.Remove) != "[X-Kind]" {
			t.Errorf("the remaining actions are %+v, want only the removal of X-Kind", m.Accepted.Treatments)
		}
	}
}
