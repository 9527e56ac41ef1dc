package notify

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/http"
	"net/http/httptest"
	netmail "net/mail"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorumta/admin/api"
	"quorumta/config"
	"quorumta/delivery/site"
	"quorumta/delivery/transport/smtpclient"
	"quorumta/smtp/smtptest"
)

// markup is a reply with text that mail, Slack, Teams or a shell could interpret.
const markup = "554 =?utf-8?q?x?= <!channel> [a](b) $(false)\r\nBcc: x@x.example\x1b\u202e\xff"

// plainMarkup is markup as a notification must show it.
const plainMarkup = "554 =?utf-8?q?x?= <!channel> [a](b) $(false) Bcc: x@x.example ?"

func testEnvironment() Environment {
	return Environment{
		MemberAt: func(netip.AddrPort) (string, bool) { return "", false },
		Start: func(cmd *exec.Cmd) error {
			cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
			return cmd.Start()
		},
	}
}

// sendMarkup sends a notification that quotes markup to a channel.
func sendMarkup(ctx context.Context, env Environment, c config.AlertChannel) error {
	s := NewSettings(&config.File{Node: "n1", Hostname: "n1.corp.example", Alerts: config.Alerts{Channels: []config.AlertChannel{c}}}, env)
	a := api.Alert{ID: "a", Critical: true, Summary: markup, Reply: markup}
	return s.destinations[0].send(ctx, newNotification(s.origin, []alertChange{{alert: a}}, 1, time.Now()))
}

func privateFile(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// newHTTPSServer returns a server and the file with its certificate.
func newHTTPSServer(t *testing.T, handler http.HandlerFunc) (*httptest.Server, string) {
	server := httptest.NewUnstartedServer(handler)
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	t.Cleanup(server.Close)
	return server, privateFile(t, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
}

func TestWebhookFormats(t *testing.T) {
	bodies := make(chan string, 1)
	server, ca := newHTTPSServer(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer token" || r.Header.Get("Content-Type") != "application/json" || r.URL.Path != "/hook" {
			w.WriteHeader(http.StatusBadRequest)
		}
		body, _ := io.ReadAll(r.Body)
		bodies <- string(body)
	})
	for format, c := range map[string]struct{ want, forbidden string }{
		"":      {`"reply":"` + plainMarkup + `"`, `\r`},
		"slack": {`{"type":"plain_text","text":"CRITICAL: 554 =?utf-8?q?x?= &lt;!channel&gt;`, "<"},
		"teams": {`{"type":"TextRun","text":"CRITICAL: ` + plainMarkup, `"TextBlock"`},
	} {
		hook := &config.AlertWebhook{URLFile: privateFile(t, server.URL+"/hook \r\n"), TokenFile: privateFile(t, "token\n"), CA: ca, Format: format}
		if err := sendMarkup(t.Context(), testEnvironment(), config.AlertChannel{Webhook: hook}); err != nil {
			t.Fatal(err)
		}
		if body := <-bodies; !json.Valid([]byte(body)) || !strings.Contains(body, c.want) || strings.Contains(body, c.forbidden) {
			t.Errorf("format %q: got %s, want %s and no %s", format, body, c.want, c.forbidden)
		}
	}
}

func TestLargeNotificationsFitTheirChannels(t *testing.T) {
	a := api.Alert{Summary: strings.Repeat("é", 5000), Reply: strings.Repeat(`"`, 5000), Action: strings.Repeat("x", 5000)}
	m := newNotification(origin{}, slices.Repeat([]alertChange{{alert: a}}, maxChanges), maxChanges, time.Now())
	card, _ := json.Marshal(newTeamsMessage(m))
	if len(card) > 28_000 || len(newSlackMessage(m).Blocks) > 50 || len(m.Text) > 100_000 || !strings.Contains(string(card), "not listed here: 92") {
		t.Errorf("the card has %d bytes and the text %d", len(card), len(m.Text))
	}
}

func TestSlackSectionsShareTheTotalSize(t *testing.T) {
	long := alertChange{alert: api.Alert{Summary: strings.Repeat("&", 5000), Action: strings.Repeat("x", 5000)}}
	short := alertChange{alert: api.Alert{Summary: "short", Action: "wait"}}
	m := newNotification(origin{}, append(slices.Repeat([]alertChange{long}, maxChatAlerts-1), short), maxChatAlerts, time.Now())
	all := ""
	for _, block := range newSlackMessage(m).Blocks {
		all += block.Text.Text
	}
	if len(all) > maxSlackTotalBytes || len(all) < maxSlackTotalBytes-100 ||
		!strings.Contains(all, "Next step: wait") || !strings.Contains(all, "current state.") {
		t.Errorf("want almost %d bytes with the short sections intact, got %d: %s", maxSlackTotalBytes, len(all), all)
	}
}

func TestWebhookErrorsOmitTheURL(t *testing.T) {
	server, ca := newHTTPSServer(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.RawQuery {
		case "redirect":
			http.Redirect(w, r, "/s3cret", http.StatusFound)
		case "missing":
			http.Error(w, r.URL.Path, http.StatusNotFound)
		case "echo":
			conn, _, _ := http.NewResponseController(w).Hijack()
			fmt.Fprintf(conn, "POST %s HTTP/1.1\r\n\r\n", r.URL.Path)
			_ = conn.Close()
		}
	})
	url := server.URL + "/s3cret?"
	check := func(env Environment, hook config.AlertWebhook, want string) {
		got := fmt.Sprint(sendMarkup(t.Context(), env, config.AlertChannel{Webhook: &hook}))
		if !strings.Contains(got, want) || strings.Contains(got, "s3cret") {
			t.Errorf("got %s, want %q and no URL", got, want)
		}
	}
	for want, hook := range map[string]config.AlertWebhook{
		"302":               {URL: url + "redirect", CA: ca},
		"404":               {URL: url + "missing", CA: ca},
		"no valid response": {URL: url + "echo", CA: ca},
		"certificate":       {URL: url},
		"must start with":   {URLFile: privateFile(t, "s3cret")},
	} {
		check(testEnvironment(), hook, want)
	}
	for want, err := range map[string]error{
		"does not exist":     &net.DNSError{Name: "s3cret.example", IsNotFound: true},
		"connection refused": syscall.ECONNREFUSED,
		"in time":            context.DeadlineExceeded,
	} {
		check(Environment{Dial: func(context.Context, string) (net.Conn, error) { return nil, err }}, config.AlertWebhook{URL: url}, want)
	}
}

func TestCommandChannel(t *testing.T) {
	out := privateFile(t, "")
	run := func(ctx context.Context, script string) string {
		return fmt.Sprint(sendMarkup(ctx, testEnvironment(), config.AlertChannel{Command: []string{"/bin/sh", "-c", script, out}}))
	}
	got := run(t.Context(), `{ echo "$# $QUORUMTA_ALERT_TITLE"; cat; } > "$0"`)
	text, _ := os.ReadFile(out)
	if title, input, _ := strings.Cut(string(text), "\n"); got != "<nil>" || title != "0 [quorumta] CRITICAL: "+plainMarkup || !json.Valid([]byte(input)) {
		t.Errorf("got %s, and the command wrote %s", got, text)
	}
	if got := run(t.Context(), "echo s3cret >&2; exit 3"); got != "/bin/sh failed: exit status 3" {
		t.Errorf("a failing command gives %s", got)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if got := run(ctx, "sleep 600"); got != "/bin/sh did not finish in time" {
		t.Errorf("a hanging command gives %s", got)
	}
}

// startHop starts a next hop with the given kind of TLS. It repeats a wrong password in its reply.
func startHop(t *testing.T, mode string, tlsConfig *tls.Config) (hop *smtptest.NextHop, address string) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	hop = &smtptest.NextHop{InsecureAuth: true, OnLogin: func(_, password string) error {
		if password != "sesame" {
			return smtptest.ReplyError("535 5.0.0 " + password + " is wrong")
		}
		return nil
	}}
	switch mode {
	case "verify":
		hop.TLS = tlsConfig
	case "implicit":
		l = tls.NewListener(l, tlsConfig)
	}
	hop.Serve(t, l)
	return hop, l.Addr().String()
}

func TestMailToAHost(t *testing.T) {
	web, ca := newHTTPSServer(t, nil)
	for _, c := range []struct {
		server, client, ca, password, want string
		own                                bool
	}{
		{server: "verify", ca: ca, password: "sesame"},
		{server: "implicit", client: "implicit", ca: ca, password: "sesame"},
		{server: "off", client: "off"},
		{server: "off", password: "sesame", want: "STARTTLS"},
		{server: "verify", password: "sesame", want: "certificate"},
		{server: "verify", ca: ca, password: "s3cret", want: "… is wrong"},
		{server: "off", client: "off", own: true, want: "listener of n2"},
	} {
		hop, address := startHop(t, c.server, web.TLS)
		settings := &config.AlertMail{To: []config.Address{{Local: "ops", Domain: "corp.example"}}, Host: address, TLS: c.client, CA: c.ca}
		if c.password != "" {
			settings.User = "relay"
			settings.PasswordFile = privateFile(t, c.password)
		}
		sender := DirectSender{Sites: site.Options{SMTP: smtpclient.Options{Hostname: "n1.corp.example"}}}
		env := Environment{Submit: sender.Submit, MemberAt: func(netip.AddrPort) (string, bool) { return "n2", c.own }}
		err := sendMarkup(t.Context(), env, config.AlertChannel{Mail: settings})
		if (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Fatalf("%+v: %v", c, err)
		}
		if err != nil {
			continue
		}
		received := hop.Messages()
		if len(received) != 1 {
			t.Fatalf("%+v: %d messages arrived, want 1", c, len(received))
		}
		m, err := netmail.ReadMessage(strings.NewReader(received[0].Content))
		if err != nil {
			t.Fatal(err)
		}
		subject, _ := new(mime.WordDecoder).DecodeHeader(m.Header.Get("Subject"))
		body, _ := io.ReadAll(quotedprintable.NewReader(m.Body))
		if m.Header.Get("Bcc") != "" || !strings.Contains(subject, "utf-8?q?x") || !strings.Contains(string(body), plainMarkup) {
			t.Errorf("got %v\n%s", m.Header, body)
		}
	}
}
