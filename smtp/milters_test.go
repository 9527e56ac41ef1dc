package smtp_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"quorumta/internal/testenv"
	"quorumta/mail"
	"quorumta/policy/filter"
	"quorumta/policy/filter/filtertest"
	"quorumta/policy/filter/milter"
	"quorumta/smtp"
	"quorumta/smtp/smtptest"
)

// startLoggingMilter runs a milter that logs its commands, and returns its port and the log file.
func startLoggingMilter(t *testing.T) (port, file string) {
	python, port := testenv.RequirePython(t, "python3-milter", "Milter"), strconv.Itoa(testenv.ReservePort(t))
	file = filepath.Join(t.TempDir(), "steps")
	filtertest.StartProgram(t, python, "testdata/steps.py", port, file)
	return port, file
}

// runMilterSession runs a session that exercises most milter commands.
func runMilterSession(c *client) {
	c.expectReply("220")
	c.command("EHLO client.example", "250")
	c.command("STRANGE one", "50")
	c.command("ODD two", "550 5.7.1 An odd command")
	c.command("MAIL FROM:<a@example.net> BODY=8BITMIME", "250")
	c.command("RCPT TO:<no@them.example>", "5")
	c.command("RCPT TO:<yes@them.example>", "250")
	c.command("DATA", "354")
	c.command("Subject: x\r\nMessage-Id: <1@example.net>\r\nDate: Tue, 22 Dec 2026 05:52:38 +0000\r\nFrom: a@example.net\r\n\r\nx\r\n.", "250")
	c.command("QUIT", "221")
	c.expectClose()
}

// own lists the prefixes of server-specific values, such as the queue ID, a name or a port.
var own = regexp.MustCompile(`^(i|v|j|\{daemon_name\}|\{daemon_port\}|\{client_port\}|\{client_connections\})=`)

// The macros match too, and the parameters that the milter sets take effect.
func TestMilterStepsMatchPostfix(t *testing.T) {
	replies := func(address, file string) (lines []string) {
		runMilterSession(dial(t, address))
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			line = strings.NewReplacer("{rcpt_mailer}=virtual", "{rcpt_mailer}=smtp", "STRANGE one", "STRANGE", "ODD two", "ODD").
				Replace(strings.TrimSpace(line))
			facts := slices.DeleteFunc(strings.Split(line, " | "), own.MatchString)
			for i, f := range facts {
				if strings.HasPrefix(f, "{rcpt_addr}=") && strings.Contains(f, " ") { // a reply's text
					facts[i] = "{rcpt_addr}=…"
				}
			}
			line = strings.Join(facts, " | ")
			if len(lines) == 0 || lines[len(lines)-1] != line { // Postfix may connect twice
				lines = append(lines, line)
			}
		}
		return lines
	}
	port, file := startLoggingMilter(t)
	them := smtptest.StartPostfix(t, "", "smtpd_milters = inet:127.0.0.1:"+port, "milter_default_action = tempfail")
	want := replies(them.Address, file)
	port, file = startLoggingMilter(t)
	h := open(t, func(o *smtp.Options) {
		o.Policy = testPolicy(t, `rcpt.address == "yes@them.example"`)
		f := milter.New(filtertest.Options(t, time.Minute, "127.0.0.1:"+port), t.TempDir())
		filtertest.WaitUntilReady(t, f)
		o.Policy.Inspection.Filters = filter.Chain{{Name: "steps", Modifies: true, Filter: f}}
	})
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	if got := replies(h.address(), file); !slices.Equal(got, want) {
		t.Errorf("a milter is told\n%s\nand by Postfix\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	e := h.accepted(h.await(1)[0]).Envelope
	added := mail.Recipient{
		Address: mail.Address{Local: "b", Domain: "example.org"}, Notify: mail.NotifySuccess | mail.NotifyFailure, Original: "rfc822;x+y@example.org",
	}
	if len(e.Recipients) != 2 || e.Recipients[1] != added || e.From.Local != "new" || e.EnvID != "e+1" || e.Return != mail.ReturnHeaders {
		t.Errorf("envelope = %+v, want the milter's sender, recipient and parameters", e)
	}
}
