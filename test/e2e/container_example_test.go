package e2e

import (
	"crypto/tls"
	"errors"
	"net"
	"net/textproto"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/internal/testenv"
	"quorumta/smtp/smtptest"
)

// In the container example, environment variables set the allowed clients, their sender domains and the
// provider.
func TestContainerExample(t *testing.T) {
	cert := testenv.SelfSignedCert(t, "out.provider.example")
	certFile, _ := cert.Files(t)
	hop := newSmarthost(cert, "fair", "tombola")
	_, port, err := net.SplitHostPort(hop.Start(t))
	if err != nil {
		t.Fatal(err)
	}
	secret := filepath.Join(t.TempDir(), "secret")
	writeSecret(t, secret, "tombola\n")
	for name, value := range map[string]string{
		"NAME": "relay.fair.example", "ADMIN": "ops@fair.example", "NETS": "127.0.0.0/30", "SENDERS": "fair.example *.fair.example",
		"LOGINS": "booth=lemonade", "PROVIDER": "out.provider.example:" + port, "USER": "fair", "SECRET": secret,
	} {
		t.Setenv("RELAY_"+name, value)
	}
	t.Setenv("SSL_CERT_FILE", certFile)
	inside, logins := testenv.ReserveAddress(t).String(), testenv.ReserveAddress(t).String()
	zone := "$ORIGIN example.\n@ 60 IN SOA ns. ops. 1 60 60 60 60\nout.provider 60 IN A 127.0.0.1\n" +
		strings.TrimSuffix(smtptest.Domain, ".example") + " 60 IN A 192.0.2.1\n"
	c := exampleNode(t, "container", map[string]string{"example.zone": zone}, func(config string) string {
		config = replaceOnce(t, replaceOnce(t, config, `":25"`, `"`+inside+`"`), `":587"`, `"`+logins+`"`)
		return config + "dns: {zones: {example: {file: example.zone}}}\n"
	})
	cases := []submissionCase{
		{name: "a login", login: "booth", password: "lemonade", from: "till@fair.example"},
		{name: "a domain below", login: "booth", password: "lemonade", from: "till@pod4.fair.example"},
		{name: "a wrong password", login: "booth", password: "tombola", from: "till@fair.example", code: 535},
		{name: "another's domain", login: "booth", password: "lemonade", from: "till@unfair.example", code: 550},
	}
	for _, s := range cases {
		err := s.submit(logins, tls.Certificate{}, false)
		var reply *textproto.Error
		if s.code == 0 && err != nil || s.code != 0 && (!errors.As(err, &reply) || reply.Code != s.code) {
			t.Errorf("%s: submit = %v, want code %d", s.name, err, s.code)
		}
	}
	dialSMTP(t, inside).sendMessage("cron", "box@"+smtptest.Domain, "", "Received: from pod4\r\nSubject: a network\r\n\r\nx")
	waitEmpty(t, c)
	for _, s := range append(cases, submissionCase{name: "a network", from: "cron@relay.fair.example"}) {
		got := hop.WithSubject(s.name)
		if (s.code == 0) != (len(got) == 1) {
			t.Errorf("%s: arrived %d times, want once if accepted and never if rejected", s.name, len(got))
		}
		for _, a := range got {
			if a.From != s.from || a.Login != "fair" || !a.TLS || strings.Contains(a.Content, "127.0.0.1") || strings.Contains(a.Content, "from pod4") {
				t.Errorf("%s: arrived as %+v, want the same sender, login fair, TLS and no client details", s.name, a)
			}
		}
	}
	d := dialSMTP(t, inside)
	d.command("MAIL FROM:<till@fair.example>", 250)
	d.command("RCPT TO:<eve@typo.example>", 550)
}
