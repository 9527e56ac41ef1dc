package compile

import (
	"context"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/config"
	"quorumta/mail"
	"quorumta/smtp/smtptest"
)

func nowhere(context.Context) netip.Addr { return netip.Addr{} }

// activateLogins opens the authentication backends of f and puts them in use.
func activateLogins(t *testing.T, l *Logins, f *config.File) *Logins {
	t.Helper()
	opened, err := l.Open(f)
	if err != nil {
		t.Fatal(err)
	}
	opened.Activate()
	opened.Discard() // no effect after Activate
	return l
}

// TestBackendsAuthenticateAndSurviveReload uses several backends, including a real Dovecot, and checks that a
// reload keeps its connection.
func TestBackendsAuthenticateAndSurviveReload(t *testing.T) {
	socket := smtptest.StartDovecotSASL(t, "", "bob@corp.example:sesame")
	rows := `user: nobody
logins:
  - {name: staff, password: 'login == "ann" ? "{SHA}W8r/fyL/UzygmbNAjq2HbA67qac=" : ""', senders: 'address.domain == "corp.example" ? "Ann, x" : ""'}
  - {name: boxes, dovecot: ` + socket + `, timeout: 10s}
  - {name: own, command: [/bin/sh, -c, 'read -r l; read -r p; [ "$l $p $(id -un)" = "eve secret nobody" ]']}
`
	l, err := NewLogins(slog.New(slog.DiscardHandler), noop.Meter{}, nowhere)
	if err != nil {
		t.Fatal(err)
	}
	all := []string{"staff", "boxes", "own"}
	check := func(logins *Logins, name, password, want string) {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		if got, err := logins.Check(ctx, all, name, password); err != nil || got != want {
			t.Errorf("Check(%s) = %q, %v; want %q", name, got, err, want)
		}
	}
	logins := activateLogins(t, l, load(t, t.TempDir(), rows))
	for _, x := range [][3]string{
		{"Ann", "open sesame", "ann"}, {"bob@corp.example", "sesame", "bob@corp.example"}, {"eve", "secret", "eve"},
		{"ann", "sesame", ""}, {"bob@corp.example", "secret", ""}, {"eve", "sesame", ""}, {"nobody", "x", ""},
	} {
		check(logins, x[0], x[1], x[2])
	}
	for _, x := range []struct {
		login, domain string
		want          bool
	}{{"ann", "corp.example", true}, {"ann", "else.example", false}, {"bob@corp.example", "else.example", true}} {
		if allowed, err := logins.MaySend(t.Context(), all, x.login, mail.Address{Local: "a", Domain: x.domain}); allowed != x.want || err != nil {
			t.Errorf("MaySend(%s, %s) = %t, %v; want %t", x.login, x.domain, allowed, err, x.want)
		}
	}
	old := l.open["boxes"].Backend
	activateLogins(t, l, load(t, t.TempDir(), strings.Replace(rows, "timeout: 10s", `senders: '""'`, 1)))
	if l.open["boxes"].Backend != old {
		t.Error("a reload has replaced a connection though its settings are the same")
	}
	check(l, "bob@corp.example", "sesame", "bob@corp.example")
	if allowed, err := l.MaySend(t.Context(), all, "bob@corp.example", mail.Address{Local: "a", Domain: "b"}); allowed || err != nil {
		t.Errorf("MaySend() after a reload = %t, %v; want the new senders setting to deny it", allowed, err)
	}
}

// TestLoginCommandMustNotRunAsRoot checks that such a configuration is rejected.
func TestLoginCommandMustNotRunAsRoot(t *testing.T) {
	l, err := NewLogins(slog.New(slog.DiscardHandler), noop.Meter{}, nowhere)
	if err != nil {
		t.Fatal(err)
	}
	f := load(t, t.TempDir(), "user: root\nlogins:\n  - {name: own, command: [/bin/true]}\n")
	if _, err := l.Open(f); err == nil || !strings.Contains(err.Error(), "quorumta.yaml:") || !strings.Contains(err.Error(), "would run as root") {
		t.Errorf("Open() = %v, want a positioned error that the command would run as root", err)
	}
}
