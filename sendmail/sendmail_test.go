package sendmail

import (
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"quorumta/sendmail/submit"
)

var ann = Account{Name: "ann", FullName: "Ann Example"}

func parsed(t *testing.T, line string) *CommandLine {
	t.Helper()
	words := strings.Split(line, " ")
	for i, w := range words {
		words[i] = strings.ReplaceAll(strings.ReplaceAll(w, "''", ""), "_", " ")
	}
	c, err := ParseCommandLine(words[0], words[1:])
	if err != nil {
		t.Fatalf("Parse(%s) = %v, want nil", line, err)
	}
	return c
}

// TestOptionSpellingsAreEquivalent covers the command lines that common programs use.
func TestOptionSpellingsAreEquivalent(t *testing.T) {
	for line, want := range map[string]string{
		"sendmail -t -i":                                 "th dots from ann",
		"sendmail -ti":                                   "th dots from ann",
		"sendmail -it":                                   "th dots from ann",
		"sendmail -t -oi -fb@x.example":                  "th dots from b@x.example",
		"sendmail -oi -oem -odb -f b@x.example -- c":     "dots from b@x.example to c",
		"sendmail -FCronDaemon -i -B8BITMIME -oem c":     "dots from ann to c name CronDaemon",
		"sendmail -i -t -F \"Reminder_Service\"":         "th dots from ann name Reminder Service",
		"sendmail -i -m -r b@x.example c":                "dots from b@x.example to c",
		"sendmail -f '' c":                               "from  to c",
		"sendmail -f <> -- c":                            "from  to c",
		"sendmail -f Other_<b@x.example> c":              "from b@x.example to c",
		"sendmail c -f d":                                "from ann to c,-f,d",
		"sendmail -ODeliveryMode=b -O IgnoreDots=True c": "dots from ann to c",
		"sendmail -bm -om -m -odb -B 7BIT -h 5 -i c":     "dots from ann to c",
		"sendmail -U -x -G -n -L tag -o7 -d0.1 -Ac c":    "from ann to c",
		"sendmail -X /tmp/x.php -OQueueDirectory=/tmp c": "from ann to c",
		"sendmail -N failure,delay -R hdrs -V 12 c":      "from ann to c FAILURE,DELAY HDRS 12",
		"sendmail c,_d@x.example E_<e@x.example>":        "from ann to d@x.example,c,e@x.example",
		"rmail c":                   "dots from ann to c",
		"exim -odq -oMr local -i c": "dots from ann to c",
		"exim -oitrue c":            "dots from ann to c", "sendmail -oitrue c": "dots from ann to c", "sendmail -oiFalse c": "from ann to c",
		// The arguments of these options are not recipients.
		"exim -or 5m -os 5m -oA /etc/aliases -oB 5 c": "from ann to c", "exim -or5m -oB c": "from ann to c",
		"exim -E1tYzaB-0000Qx-1C c": "from ann to c", "exim -bnq -i c": "dots from ann to c",
	} {
		c := parsed(t, line)
		c.FullName = strings.TrimSpace(c.FullName)
		m := &submit.Message{Name: c.FullName}
		if err := c.setSender(m, "", ann); err != nil || c.Mode != ModeDeliver {
			t.Errorf("%s: mode %v, error %v; want Deliver and no error", line, c.Mode, err)
		}
		var got []string
		if c.RecipientsFromHeader {
			got = append(got, "th")
		}
		if c.IgnoreDots {
			got = append(got, "dots")
		}
		got = append(got, "from "+m.From)
		if to := c.Recipients(); len(to) > 0 {
			got = append(got, "to "+strings.Join(to, ","))
		}
		if c.FullName != "" {
			got = append(got, "name "+c.FullName)
		}
		for _, s := range []string{c.Notify, c.Return, c.EnvelopeID} {
			if s != "" {
				got = append(got, s)
			}
		}
		if s := strings.Join(got, " "); s != want {
			t.Errorf("Parse(%s) = %q, want %q", line, s, want)
		}
	}
}

func TestCommandLineSelectsMode(t *testing.T) {
	for line, want := range map[string]CommandLine{
		"mailq":                   {Mode: ModeList},
		"mailq -v":                {Mode: ModeList, Verbose: true},
		"sendmail -bp":            {Mode: ModeList},
		"exim -bpc":               {Mode: ModeList, Detail: "c"},
		"sendmail -q":             {Mode: ModeFlush},
		"sendmail -qRx.example":   {Mode: ModeFlush, Detail: "Rx.example"},
		"exim -R x.example":       {Mode: ModeFlush, Detail: "R"},
		"runq":                    {Mode: ModeFlush},
		"newaliases -oA/etc/x":    {Mode: ModeAliases},
		"sendmail -bi":            {Mode: ModeAliases},
		"sendmail -I":             {Mode: ModeAliases},
		"sendmail -bs -i":         {Mode: ModeSMTPSession, IgnoreDots: true},
		"sendmail -bv c":          {Mode: ModeVerify},
		"exim -Mrm x y":           {Mode: ModeEximAction, Detail: "rm"},
		"exim -bt c":              {Mode: ModeVerify},
		"exim -bV":                {Mode: ModeVersion},
		"exim -N -i c":            {Mode: ModeIgnore, IgnoreDots: true},
		"sendmail -q -bs":         {Mode: ModeSMTPSession},
		"sendmail -bs -odb -q15m": {Mode: ModeSMTPSession},
	} {
		c := parsed(t, line)
		if c.Mode != want.Mode || c.Detail != want.Detail || c.IgnoreDots != want.IgnoreDots || c.Verbose != want.Verbose {
			t.Errorf("Parse(%s) = %+v, want %+v", line, c, want)
		}
	}
	for _, line := range []string{
		"sendmail -Z c", "sendmail -f", "sendmail -bd", "sendmail -bt", "sendmail -N x c", "sendmail -N never,delay c", "sendmail -R x c", "sendmail -b ",
	} {
		words := strings.Split(line, " ")
		_, err := ParseCommandLine(words[0], words[1:])
		if f, ok := errors.AsType[*exitError](err); !ok || f.Status != exitUsage {
			t.Errorf("Parse(%s) = %v, want a usage error", line, err)
		}
	}
}

func message(t *testing.T, line, text string) (*submit.Message, error) {
	t.Helper()
	return parsed(t, line).ReadMessage(strings.NewReader(text), ann, time.Unix(0, 0))
}

// TestContentIsNormalized checks that content is preserved with any line endings, with or without a header.
func TestContentIsNormalized(t *testing.T) {
	for _, x := range []struct{ line, text, want string }{
		{"sendmail -i c", "S: 1\n\none\n.\ntwo\n", "S: 1\r\n\r\none\r\n.\r\ntwo\r\n"},
		{"sendmail c", "S: 1\n\none\n.\ntwo\n", "S: 1\r\n\r\none\r\n"},
		{"sendmail c", "S: 1\r\n\r\none\r\n.\r\ntwo\r\n", "S: 1\r\n\r\none\r\n"},
		{"sendmail c", "S: 1\n\none\n.two\n.", "S: 1\r\n\r\none\r\n.two\r\n"},
		{"sendmail c", "S: 1\n.\ntwo\n", "S: 1\r\n\r\n"},
		{"sendmail -i c", "S: 1\r\nT: 2\r\n 3\r\n\r\none\r\n\r\ntwo\r\n", "S: 1\r\nT: 2\r\n 3\r\n\r\none\r\n\r\ntwo\r\n"},
		{"sendmail -i c", "S: 1\r\n\r\none\ntwo\n", "S: 1\r\n\r\none\r\ntwo\r\n"},
		{"sendmail -i c", "S: 1\r\r\n\r\r\none\r\r\ntwo", "S: 1\r\n\r\none\r\ntwo\r\n"},
		{"sendmail -i c", "S: 1\n\n10%\r20%\rdone\n", "S: 1\r\n\r\n10%\r\n20%\r\ndone\r\n"},
		{"sendmail -i c", "S: 1\n\n10%\r", "S: 1\r\n\r\n10%\r\n"},
		{"sendmail -i c", "S: 1\rBcc: x@y\n\n", "S: 1 Bcc: x@y\r\n\r\n"},
		{"sendmail -i c", "S: 1\n\na\x00b\n", "S: 1\r\n\r\nab\r\n"},
		{"sendmail -i c", "disk is full\nat 10:00\n", "\r\ndisk is full\r\nat 10:00\r\n"},
		{"sendmail -i c", " disk\n", "\r\n disk\r\n"},
		{"sendmail -i c", "S: 1\ndisk is full\n", "S: 1\r\n\r\ndisk is full\r\n"},
		{"sendmail -i c", "\nS: 1\n\nx\n", "\r\nS: 1\r\n\r\nx\r\n"},
		{"sendmail -i c", "", "\r\n"},
		{"sendmail -i c", "S: 1\nF: x", "S: 1\r\nF: x\r\n\r\n"},
		{"sendmail -i c", "S: 1\n \n\t2\n\nx", "S: 1\r\n\t2\r\n\r\nx\r\n"},
		{"sendmail -i c", "From b@x.example Sat Dec 19 10:00:00 2026\nS: 1\n\nx\n", "S: 1\r\n\r\nx\r\n"},
		{"sendmail -i c", "From here on\nall is well\n", "\r\nFrom here on\r\nall is well\r\n"},
		{"sendmail -i c", "S: 1\n\n" + strings.Repeat("x", 2<<20), "S: 1\r\n\r\n" + strings.Repeat("x", 2<<20) + "\r\n"},
		{"sendmail -i c", strings.Repeat("x", 2<<20), "\r\n" + strings.Repeat("x", 2<<20) + "\r\n"},
		{"sendmail -i c", "S: 1\n\n" + strings.Repeat("0123456\n", 1<<20), "S: 1\r\n\r\n" + strings.Repeat("0123456\r\n", 1<<20)},
	} {
		m, err := message(t, x.line, x.text)
		if err != nil {
			t.Errorf("reading %.40q returned %v, want nil", x.text, err)
			continue
		}
		got, err := io.ReadAll(m.Content)
		if err != nil || string(got) != x.want {
			t.Errorf("%s with input %.80q = %.80q, %v; want %.80q", x.line, x.text, got, err, x.want)
		}
		if m.From != "ann" || m.Name != "Ann Example" || !slices.Equal(m.To, []string{"c"}) || len(m.ID) != 26 {
			t.Errorf("message = %+v, want one from ann to c with a 26-character ID", m)
		}
	}
}

func TestRecipientsAreReadFromHeader(t *testing.T) {
	for _, x := range []struct{ line, text, want string }{
		{
			"sendmail -t", "To: \"Doe, Bob\" <b@x.example>, c@x.example (Carol, too),\n\tBOB <b@X.example>\nCc: friends: d@x.example, e;\nBcc: f\n", "b@x.example c@x.example d@x.example e f",
		},
		{"sendmail -t b@x.example g", "To: b@x.example\nCc: c@x.example\n", "b@x.example g c@x.example"},
		{"exim -t B@X.example g", "To: b@x.example\nCc: c@x.example\n", "c@x.example"}, // Exim excludes the arguments
		{"sendmail -t", "Resent-To: c@x.example\nTo: b@x.example\n", "c@x.example"},
		{"sendmail -t", "To: undisclosed-recipients:;\nBcc: b\n", "b"},
		{"sendmail -t", "To: \nCc: c\n", "c"},
		{"sendmail -t", "To: Only A Name\n", "Only A Name"}, // left for the node to reject
	} {
		m, err := message(t, x.line, x.text)
		if err != nil || strings.Join(m.To, " ") != x.want {
			t.Errorf("reading %q = %+v, %v; want recipients %s", x.text, m, err, x.want)
		}
	}
	for line, status := range map[string]exitStatus{
		"sendmail -t": exitDataErr, "exim -t b@x.example": exitDataErr, "sendmail -i": exitUsage, "sendmail -f a,b c": exitDataErr,
	} {
		_, err := message(t, line, "Subject: x\n\nx\n")
		if f, ok := errors.AsType[*exitError](err); !ok || f.Status != status {
			t.Errorf("%s returned %v, want exit status %d", line, err, status)
		}
	}
	long := "To: c\n" + strings.Repeat("X: "+strings.Repeat("x", 1000)+"\n", 600)
	if _, err := message(t, "sendmail -t", long); err == nil || !strings.Contains(err.Error(), "the header is larger than") {
		t.Errorf("reading an oversized header = %v, want a size error", err)
	}
}

// TestRmailTakesSenderFromUUCPLines checks the forms of the leading "From " lines.
func TestRmailTakesSenderFromUUCPLines(t *testing.T) {
	const day = " Sat Dec 19 10:00:00 2026"
	for text, want := range map[string]string{
		"From ann" + day + " remote from uuhost\n":                                      "ann@uuhost",
		"From far!near!ann" + day + " remote from uuhost\n":                             "ann@near",
		"From uucp" + day + " remote from near\n>From bob" + day + " remote from far\n": "bob@far",
		"From b@x.example" + day + "\n":                                                 "b@x.example",
		"":                                                                              "ann",
	} {
		m, err := message(t, "rmail c", text+"Subject: x\n\nx\n")
		if err != nil || m.From != want {
			t.Errorf("reading %q = %+v, %v; want sender %s", text, m, err, want)
		}
	}
}
