package wire

import (
	"strings"
	"testing"

	"quorumta/mail"
)

// repairedPaths maps the text after "TO:" to its address and parameters, or to "-" if it must be rejected.
var repairedPaths = map[string]string{
	"<>":                               "|",
	"<Ann <>> SIZE=1":                  "|SIZE=1",
	"a@x.example AUTH=<>":              "a@x.example|AUTH=<>",
	"<a=b@x.example> AUTH=<b@y>":       "a=b@x.example|AUTH=<b@y>",
	`<"a <b> (c)"@x.example>`:          `"a <b> (c)"@x.example|`,
	"<@r.example,@s.example:a@x.test>": "@r.example,@s.example:a@x.test|",
	"Ann Miller <a@x.example> SIZE=1":  "a@x.example|SIZE=1",
	"<Miller, Ann <a@x.example.>>":     "a@x.example|",
	`"Ann \"A\" <x>" <a@x.example>`:    "a@x.example|",
	"<Ann (2 <a@x.example>>":           "a@x.example|",
	"a@x.example (Ann (2)) SIZE=1":     "a@x.example|SIZE=1",
	`<"a@x.example">`:                  "a@x.example|",
	"<a@b@x.example>":                  `"a@b"@x.example|`,
	"<@x.example>":                     `""@x.example|`,
	"<a@[IPv6:::1]>":                   "a@[IPv6:::1]|",
	"":                                 "-",
	"(Ann)":                            "-",
	"<a b@x.example>":                  "-",
	"<a@x.example,b@x.example>":        "-",
	"<a@x.example b@x.example>":        "-",
	"<a@x.example>,<b@x.example>":      "-",
	"<a@x.example, Bob <b@x.example>>": "-",
	"a@x.example <b@x.example>":        "b@x.example|",
	"<a@x.example>b@x.example":         "-",
	"<\uFFFD@x.example>":               "-",
}

func TestRepairPath(t *testing.T) {
	for path, want := range repairedPaths {
		address, rest, ok := repairPath(path)
		got := address + "|" + rest
		if _, err := mail.ParseAddress(address); !ok || err != nil {
			got = "-"
		}
		if got != want {
			t.Errorf("repairPath(%q) gives %q, want %q", path, got, want)
		}
	}
}

// Tolerance does not change the meaning of a valid path.
func FuzzRepairPath(f *testing.F) {
	for path := range repairedPaths {
		f.Add(path)
	}
	f.Fuzz(func(t *testing.T, path string) {
		repaired, _, ok := repairPath(path)
		strict, _, valid := cutPath("TO:"+path, "TO:")
		if _, err := mail.ParseAddress(strict); valid && err == nil && path[0] == '<' && !strings.Contains(strict, "\uFFFD") && (!ok || repaired != strict) {
			t.Errorf("repairPath(%q) = %q, %v; want %q", path, repaired, ok, strict)
		}
	})
}

// A list with some unknown recipients is accepted, but guessing addresses closes the connection.
func TestAcceptedRecipientsRaiseErrorLimit(t *testing.T) {
	const known, unknown = "RCPT TO:<a@example.org>\r\n", "RCPT TO:<no@example.org>\r\n"
	for name, c := range map[string]struct {
		recipients string
		closed     bool
	}{
		"one in ten":          {strings.Repeat(unknown+strings.Repeat(known, 9), 30), false},
		"every second":        {strings.Repeat(unknown+known, 30), true},
		"earlier transaction": {strings.Repeat(known, 100) + "RSET\r\nMAIL FROM:<>\r\n" + strings.Repeat(unknown, 5), true},
	} {
		o := testOptions(&recorder{})
		o.MaxRecipients = 1000
		replies, _ := runSession("EHLO x\r\nMAIL FROM:<>\r\n"+c.recipients+"QUIT\r\n", 100, o)
		if closed := strings.Contains(replies, "421 4.7.0"); closed != c.closed {
			t.Errorf("%s: closed = %v, want %v", name, closed, c.closed)
		}
	}
}
