package wire

import (
	"context"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/telemetry/transcript"
)

// transcribe plays input, in which "|" ends a line, and returns its transcript and reported failures. The backend's
// reply to a message of more than 50 bytes quotes the word "hunter2".
func transcribe(t *testing.T, selector transcript.Selector, input string, prepare func(*Conn)) (text, failures string) {
	t.Helper()
	var r transcript.Recorder
	if err := r.Start(transcript.Capture{ID: "a", Selector: selector, Seconds: 600}); err != nil {
		t.Fatal(err)
	}
	o := testOptions(&recorder{refuse: func(n int) error {
		if n > 50 {
			return rejection(550, 5, 7, 1, "Message rejected: hunter2")
		}
		return nil
	}})
	o.MaxErrors = 0
	o.Log = slog.New(slog.DiscardHandler)
	o.Login = func(_ context.Context, name, _ string) (string, error) {
		if name != "ann" {
			return "", context.DeadlineExceeded
		}
		return name, nil
	}
	o.OnRejected = func(*Conn, Rejection) {}
	o.OnFailed = func(_ *Conn, f Rejection) { failures += f.Stage + ": " + f.Reply }
	ctx := transcript.NewContext(t.Context(), r.Open(transcript.Peer{Addr: netip.MustParseAddrPort("192.0.2.7:0"), Listener: "mx"}))
	c := NewConn(ctx, &scripted{in: []byte(strings.ReplaceAll(input, "|", "\r\n")), step: 7}, o)
	prepare(c)
	c.Serve()
	for _, line := range r.Read("a", 0).Lines {
		text += line.TextWithMarker() + "|"
	}
	return text, failures
}

var byAddress = transcript.Selector{Client: "192.0.2.7"}

func overTLS(c *Conn) { c.AssumeTLS(&tls.ConnectionState{}) }

const openEnvelope = "EHLO printer|MAIL FROM:<a@x.example> SIZE=9|RCPT TO:<b@y.example>|"

func TestTranscriptOfALogin(t *testing.T) {
	got, _ := transcribe(t, transcript.Selector{Login: "ann"},
		"EHLO first|AUTH LOGIN|YW5u|c2VzYW1l|"+openEnvelope+"RCPT TO:<no@y.example>|DATA|x|.|QUIT|", overTLS)
	for _, want := range []string{
		"-- connection from 192.0.2.7 to listener mx|S: 220 mx.example.org ESMTP quorumta|C: EHLO first|S: 250-mx.example.org|",
		"C: AUTH LOGIN|S: 334 VXNlcm5hbWU6|C: [withheld]|S: 334 UGFzc3dvcmQ6|C: [withheld]|S: 235 ",
		"C: MAIL FROM:<a@x.example> SIZE=9|", "C: RCPT TO:<no@y.example>|S: 550 5.1.1 No such user|",
		"C: [content withheld]|S: 250 2.0.0 Ok|C: QUIT|S: 221 2.0.0 Bye|-- connection closed|",
	} {
		if strings.Count(got, want) != 1 {
			t.Errorf("the transcript should contain %q once:\n%s", want, got)
		}
	}
	for login, want := range map[string]bool{"bob": true, "ann": false} {
		got, _ := transcribe(t, transcript.Selector{Login: login}, "EHLO x|AUTH LOGIN Ym9i|c2VzYW1l|", overTLS)
		if strings.Contains(got, "S: 454") != want {
			t.Errorf("after a failed login of bob, the transcript of %s is %q", login, got)
		}
	}
}

// A secret stays out wherever a confused client puts it, in every state of the session.
func TestTranscriptWithholdsSecrets(t *testing.T) {
	synctest.Test(t, checkSecretsAreWithheld) // failed logins are delayed
}

func checkSecretsAreWithheld(t *testing.T) {
	encode := func(s string) string { return base64.StdEncoding.EncodeToString([]byte(s)) }
	secrets := []string{"hunter2", encode("hunter2"), encode("\x00ann\x00hunter2"), encode("\x00hunter2\x00ann")}
	states := []string{
		"", "EHLO x|", "EHLO x|AUTH LOGIN|", "EHLO x|AUTH NTLM|", "EHLO x|DATA|", openEnvelope, openEnvelope + "DATA|", openEnvelope + "BDAT 1|x",
	}
	forms := []string{
		"%s", "%s\n", "%s\x00", "AUTH %s", "AUTH PLAIN %s", "auth\tlogin\t%s", "AUTH=%s", "PASS %s", "NOOP %s", "Help %s", "Data %s", "BDAT %s",
		"Mail me %s", "VRFY %s", "XCLIENT LOGIN=%s", "GET /?key=%s", "EHLO x\rAUTH PLAIN %s", "MAIL FROM:<a@x.example> AUTH=%s",
		"MAIL FROM:<a@x.example> %s", "RCPT TO:<b %s", "Subject: x||HELO %s", "Subject: x||RSET|MAIL FROM:<%s@x.example>", strings.Repeat("x", 600) + "%s",
	}
	for _, prepare := range []func(*Conn){func(*Conn) {}, overTLS, (*Conn).TolerateMalformedCommands} {
		for _, state := range states {
			for _, form := range forms {
				for _, secret := range secrets {
					line := fmt.Sprintf(form, secret) + "|"
					text, failures := transcribe(t, byAddress, state+line+line+".|", prepare)
					all := strings.ToLower(text + failures)
					if strings.Contains(all, strings.ToLower(secret)) || strings.Contains(all, "hunter2") || !strings.Contains(text, "withheld]") {
						t.Fatalf("%q is recorded as %s %s", state+line, text, failures)
					}
				}
			}
		}
	}
}

func TestHealthCheckIsNotAnEarlyTalker(t *testing.T) {
	for input, want := range map[string]int{"": 0, "EHLO early\r\n": 1} {
		records := 0
		o := testOptions(&recorder{})
		o.Greet = func(*Conn) Greeting { return Greeting{Delay: time.Minute} }
		o.OnRejected = func(*Conn, Rejection) { records++ }
		o.OnFailed = o.OnRejected
		runSession(input, 100, o)
		if records != want {
			t.Errorf("%q leaves %d records, want %d", input, records, want)
		}
	}
}

func TestFailedSessions(t *testing.T) {
	const sent = openEnvelope + "DATA|x|.|"
	for input, want := range map[string]string{
		// Health checks, address verification, success, and a rejection that has its own record.
		"": "", "QUIT|": "", "QUIT": "", "HELO lb|": "", "EHLO lb|NOOP|QUIT|": "", openEnvelope + "QUIT|": "", openEnvelope + "RSET|": "",
		sent: "", sent + "|QUIT|": "", "XCLIENT a|" + sent: "", "EHLO x|MAIL FROM:<>|RCPT TO:<no@y.example>|DATA|": "",

		"MAIL FROM:<>|RCPT TO:<b>|QUIT|": "session: 503 5.5.1 Send EHLO first (last commands: MAIL 503, RCPT 503, QUIT 221)",
		sent + "RCPT TO:<b>|":            "session: 503 5.5.1 Send MAIL first",
		"EHLO x|MAIL FROM:<>|DATA|QUIT|": "session: 554 5.5.1 No valid recipients",
		"EHLO x\n":                       "session: 500 5.5.2 Syntax error: line ends with a bare LF (last commands: invalid 500)",
		"EHLO x\r":                       "session: Connection lost within a command",
		"EHLO x|STARTTLS|QUIT|":          "session: 502 5.5.1 TLS is not offered",
		openEnvelope:                     "session: Connection lost before the message",
		sent + openEnvelope + "DATA|x":   "session: Connection lost during the message (last commands: DATA 354, DOT 250, EHLO 250, MAIL 250, RCPT 250, DATA 354)",
		openEnvelope + "BDAT 1|x":        "session: Connection lost during the message",
		"\x16\x03\x01\x02":               "tls: TLS handshake failed: the client uses implicit TLS",
		"\x16\x03\x01\n\x02":             "tls: TLS handshake failed: the client uses implicit TLS",
	} {
		if _, got := transcribe(t, byAddress, input, func(*Conn) {}); !strings.HasPrefix(got, want) || (want == "" && got != "") {
			t.Errorf("%q is reported as %q, want %q", input, got, want)
		}
	}
}
