package wire

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	gosmtp "github.com/emersion/go-smtp"
)

func encodeBase64(s string) string { return base64.StdEncoding.EncodeToString([]byte(s)) }

// authBackend accepts Ann's login, and fails temporarily for the user "away".
type authBackend struct {
	recorder
	asked []string
	// logins lists the login of each session at MAIL.
	logins []string
}

func (d *authBackend) login(_ context.Context, name, password string) (string, error) {
	d.asked = append(d.asked, name)
	switch {
	case name == "away":
		return "", errors.New("no route to the directory")
	case strings.EqualFold(name, "ann") && (password == "sesame" || len(password) > 5000):
		return "ann", nil
	}
	return "", nil
}

func (d *authBackend) NewSession(c *Conn) (Session, error) {
	return &authSession{recording{r: &d.recorder}, d, c}, nil
}

type authSession struct {
	recording
	d *authBackend
	c *Conn
}

func (w *authSession) Mail(from string, o *gosmtp.MailOptions) error {
	w.d.logins = append(w.d.logins, w.c.Login())
	return w.recording.Mail(from, o)
}

// logIn plays a dialogue over a connection that counts as TLS, and returns the replies, the log and the
// duration.
func (d *authBackend) logIn(t *testing.T, input string, step int) (replies, logged string, elapsed time.Duration) {
	t.Helper()
	var log bytes.Buffer
	synctest.Test(t, func(t *testing.T) {
		o := testOptions(d)
		o.Login, o.MaxErrors, o.Log = d.login, 20, slog.New(slog.NewTextHandler(&log, nil))
		conn := &scripted{in: []byte(input), step: step}
		c := NewConn(t.Context(), conn, o)
		c.tls = &tls.ConnectionState{}
		c.in.allowsAuthLines = true
		start := time.Now()
		c.Serve()
		replies, elapsed = conn.out.String(), time.Since(start)
	})
	return replies, log.String(), elapsed
}

func TestLogin(t *testing.T) {
	good := encodeBase64("\x00ann\x00sesame")
	long := encodeBase64("\x00ann\x00" + strings.Repeat("x", 9208)) // 12284 octets
	for name, x := range map[string]struct{ input, want string }{
		"PLAIN":                  {"AUTH PLAIN " + good + "\r\n", "235/2.7.0"},
		"PLAIN in two steps":     {"auth plain\r\n" + good + "\r\n", "334 235/2.7.0"},
		"for oneself":            {"AUTH PLAIN " + encodeBase64("ANN\x00ann\x00sesame") + "\r\n", "235/2.7.0"},
		"for somebody else":      {"AUTH PLAIN " + encodeBase64("bob\x00ann\x00sesame") + "\r\n", "535/5.7.8"},
		"LOGIN":                  {"AUTH LOGIN\r\n" + encodeBase64("Ann") + "\r\n" + encodeBase64("sesame") + "\r\n", "334 334 235/2.7.0"},
		"LOGIN with the name":    {"AUTH LOGIN " + encodeBase64("ann") + "\r\n" + encodeBase64("sesame") + "\r\n", "334 235/2.7.0"},
		"wrong":                  {"AUTH PLAIN " + encodeBase64("\x00ann\x00Sesame") + "\r\n", "535/5.7.8"},
		"and again":              {"AUTH PLAIN " + encodeBase64("\x00ann\x00Sesame") + "\r\nAUTH PLAIN " + good + "\r\n", "535/5.7.8 235/2.7.0"},
		"nobody can tell":        {"AUTH PLAIN " + encodeBase64("\x00away\x00sesame") + "\r\n", "454/4.7.0"},
		"no password":            {"AUTH PLAIN " + encodeBase64("\x00away\x00") + "\r\n", "535/5.7.8"},
		"an empty response":      {"AUTH PLAIN =\r\n", "501/5.5.2"},
		"no name":                {"AUTH LOGIN =\r\n" + encodeBase64("sesame") + "\r\n", "334 535/5.7.8"},
		"a name of two lines":    {"AUTH PLAIN " + encodeBase64("\x00away\r\nx\x00x") + "\r\n", "535/5.7.8"},
		"cancelled":              {"AUTH LOGIN\r\n*\r\nNOOP\r\n", "334 501/5.7.0 250/2.0.0"},
		"cancelled later":        {"AUTH LOGIN " + encodeBase64("ann") + "\r\n*\r\nNOOP\r\n", "334 501/5.7.0 250/2.0.0"},
		"not base64":             {"AUTH PLAIN sesame!\r\nNOOP\r\n", "501/5.5.2 250/2.0.0"},
		"an unknown mechanism":   {"AUTH CRAM-MD5\r\nNOOP\r\n", "504/5.5.4 250/2.0.0"},
		"twice":                  {"AUTH PLAIN " + good + "\r\nAUTH PLAIN " + good + "\r\n", "235/2.7.0 503/5.5.1"},
		"in a transaction":       {"MAIL FROM:<a@x>\r\nAUTH PLAIN " + good + "\r\n", "250/2.1.0 503/5.5.1"},
		"a long line":            {"AUTH PLAIN\r\n" + long + "\r\nNOOP\r\n", "334 235/2.7.0 250/2.0.0"},
		"a long command":         {"AUTH PLAIN " + long[:12272] + "\r\nNOOP\r\n", "235/2.7.0 250/2.0.0"},
		"too long a line":        {"AUTH PLAIN\r\n" + long + "AAAA\r\nNOOP\r\n", "334 500/5.5.6 250/2.0.0"},
		"others are not so long": {"NOOP " + long + "\r\nNOOP\r\n", "500/5.5.2 250/2.0.0"},
		"a line without CR":      {"AUTH PLAIN\r\n" + good + "\nNOOP\r\n", "334 501/5.5.2 250/2.0.0"},
		"the author is not asked": {
			"MAIL FROM:<a@x> AUTH=<>\r\nRSET\r\nMAIL FROM:<a@x> AUTH=e+3Dmc2@x\r\nRSET\r\nMAIL FROM:<a@x> AUTH=+\r\n", "250/2.1.0 250/2.0.0 250/2.1.0 250/2.0.0 501/5.5.4",
		},
	} {
		t.Run(name, func(t *testing.T) {
			for _, step := range []int{1, 7, 1 << 20} {
				replies, logged, _ := new(authBackend).logIn(t, hello4+x.input+"QUIT\r\n", step)
				if got := codes(replies); got != "220 250 "+x.want+" 221/2.0.0" {
					t.Errorf("step %d: codes = %s\n%s\nwant %s after EHLO", step, got, replies, x.want)
				}
				if all := replies + logged; strings.Contains(strings.ToLower(all), "sesame") ||
					strings.Contains(all, good) || strings.Contains(all, encodeBase64("sesame")) {
					t.Errorf("a reply or the log contains a password: %s", all)
				}
			}
		})
	}
}

func TestEmptyPasswordIsNotChecked(t *testing.T) {
	d := &authBackend{}
	d.logIn(t, hello4+"AUTH PLAIN "+encodeBase64("\x00ann\x00")+"\r\nAUTH PLAIN "+encodeBase64("\x00\x00sesame")+"\r\n", 100)
	if len(d.asked) != 0 {
		t.Errorf("the backend checked %q, want no check", d.asked)
	}
}

func TestRepeatedFailedLoginsCloseConnection(t *testing.T) {
	wrong := "AUTH PLAIN " + encodeBase64("\x00ann\x00guess") + "\r\n"
	replies, _, elapsed := new(authBackend).logIn(t, hello4+strings.Repeat(wrong, 9), 1<<20)
	if got := codes(replies); got != "220 250 535/5.7.8 535/5.7.8 535/5.7.8 535/5.7.8 421/4.7.0" {
		t.Errorf("codes = %s, want four 535 replies and then 421", got)
	}
	if elapsed != 10*time.Second {
		t.Errorf("the dialogue took %v, want 10s", elapsed)
	}
}

// RSET and EHLO end a transaction, but not the login (RFC 5321, section 4.1.4).
func TestLoginSurvivesResetAndEHLO(t *testing.T) {
	d := &authBackend{}
	mail := "MAIL FROM:<a@x>\r\n"
	replies, _, _ := d.logIn(t, hello4+mail+"RSET\r\nAUTH PLAIN "+encodeBase64("\x00ann\x00sesame")+"\r\n"+mail+"RSET\r\n"+mail+hello4+mail, 1<<20)
	if got := strings.Join(d.logins, ","); got != ",ann,ann,ann" {
		t.Errorf("logins at MAIL = %q, want none and then ann three times", got)
	}
	if strings.Count(replies, "AUTH PLAIN LOGIN") != 1 {
		t.Errorf("AUTH is offered where it cannot be used, or not offered: %s", replies)
	}
}

func TestAuthRequiresTLS(t *testing.T) {
	d := &authBackend{}
	for _, x := range []struct {
		login   bool
		require bool
		want    string
	}{
		{false, false, "502/5.5.1 555/5.5.4"},
		{true, false, "538/5.7.11 555/5.5.4"},
		{true, true, "530/5.7.0 530/5.7.0"},
	} {
		o := testOptions(d)
		o.RequireTLS = x.require
		if x.login {
			o.Login = d.login
		}
		replies, _ := runSession(hello4+"AUTH PLAIN "+encodeBase64("\x00ann\x00sesame")+"\r\nMAIL FROM:<a@x> AUTH=<>\r\n", 100, o)
		if got := codes(replies); got != "220 250 "+x.want || strings.Contains(replies, "AUTH") {
			t.Errorf("case %+v: codes = %s, want the case's codes and no AUTH offer\n%s", x, got, replies)
		}
	}
	if len(d.asked) != 0 {
		t.Errorf("the backend checked %q, want no check", d.asked)
	}
}
