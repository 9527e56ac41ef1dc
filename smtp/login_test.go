package smtp_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"errors"
	"net"
	"os/user"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"quorumta/internal/testenv"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/smtp"
)

// fakeLogins is an authentication backend whose users have the password "sesame" and may send as themselves. A
// login as "slow" blocks until it is released, and logins at away.example fail temporarily.
type fakeLogins struct{ slow chan struct{} }

func (s fakeLogins) Check(ctx context.Context, logins []string, name, password string) (string, error) {
	if name == "slow" {
		select {
		case <-s.slow:
		case <-ctx.Done():
		}
		return "", errors.New("the directory does not answer")
	}
	if len(logins) != 1 || logins[0] != "staff" || password != "sesame" {
		return "", nil
	}
	return name, nil
}

// LoginByCertificate implements smtp.Logins.
func (fakeLogins) LoginByCertificate(_ []string, name string) string { return name }

func (fakeLogins) IsStillValid(context.Context, []string, string, time.Time) bool { return true }

func (fakeLogins) AccountNames([]string, string, []string) []string { return nil }

func (fakeLogins) LoginOrigin([]string, string) string { return "" }

func (fakeLogins) MaySend(_ context.Context, _ []string, login string, a mail.Address) (bool, error) {
	if a.Domain == "away.example" {
		return false, errors.New("no such table")
	}
	return strings.EqualFold(login, a.String()), nil
}

// withLogins starts a server that uses fakeLogins, with STARTTLS on the first port and implicit TLS on the
// second.
func withLogins(t *testing.T, known fakeLogins) *testServer {
	return withLoginsOver(t, known, serverTLS(t))
}

func withLoginsOver(t *testing.T, known fakeLogins, config *tls.Config) *testServer {
	return open(t, func(o *smtp.Options) {
		o.TLS = config
		o.Listeners = []smtp.Listener{
			{Name: "submission", Address: "127.0.0.1:0", TLS: smtp.TLSOffer, Logins: []string{"staff"}},
			{Name: "submissions", Address: "127.0.0.1:0", TLS: smtp.TLSImplicit, Logins: []string{"staff"}},
		}
		o.Policy = testPolicy(t, `client.login != ""`)
		o.Policy.Logins = known
	})
}

func plain(name, password string) string {
	return "AUTH PLAIN " + base64.StdEncoding.EncodeToString([]byte("\x00"+name+"\x00"+password))
}

// dialTLS dials the second port.
func (h *testServer) dialTLS(config *tls.Config) *client {
	h.t.Helper()
	config.InsecureSkipVerify = true
	conn, err := tls.Dial("tcp", h.server.Addresses()[1].String(), config)
	if err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(func() { _ = conn.Close() })
	c := &client{t: h.t, conn: conn}
	c.expectReply("220")
	return c
}

// revocableLogins is like fakeLogins, with passwords that can be revoked.
type revocableLogins struct {
	fakeLogins
	revoked *atomic.Bool
}

// IsStillValid reports whether a login is still valid.
func (p revocableLogins) IsStillValid(context.Context, []string, string, time.Time) bool {
	return !p.revoked.Load()
}

// AccountNames returns the account's names at the relay's domains.
func (revocableLogins) AccountNames(_ []string, login string, domains []string) []string {
	all := []string{login}
	for _, domain := range domains {
		all = append(all, login+"@"+domain)
	}
	return all
}

func TestRulesMatchAllAccountNames(t *testing.T) {
	h := open(t, func(o *smtp.Options) {
		o.TLS, o.Hostname = serverTLS(t), "mail.corp.example"
		o.Listeners = []smtp.Listener{
			{Name: "mx", Address: "127.0.0.1:0"}, {Name: "submissions", Address: "127.0.0.1:0", TLS: smtp.TLSImplicit, Logins: []string{"staff"}},
		}
		o.Policy = testPolicy(t, `client.login == "ann@corp.example" && client.login == "ann"`)
		o.Policy.Logins = revocableLogins{revoked: &atomic.Bool{}}
	})
	for name, want := range map[string]string{"ann": "250", "bob": "550"} {
		c := h.dialTLS(&tls.Config{})
		c.command("EHLO x", "250")
		c.command(plain(name, "sesame"), "235 2.7.0")
		c.command("MAIL FROM:<>", "250")
		c.command("RCPT TO:<b@example.org>", want)
	}
}

// The message in progress continues, but the next one is refused.
func TestRevokedLoginEndsSession(t *testing.T) {
	revoked := &atomic.Bool{}
	h := open(t, func(o *smtp.Options) {
		o.TLS = serverTLS(t)
		o.Listeners = []smtp.Listener{
			{Name: "mx", Address: "127.0.0.1:0"}, {Name: "submissions", Address: "127.0.0.1:0", TLS: smtp.TLSImplicit, Logins: []string{"staff"}},
		}
		o.Policy = testPolicy(t, `client.login != ""`)
		o.Policy.Logins = revocableLogins{revoked: revoked}
	})
	c := h.dialTLS(&tls.Config{})
	c.command("EHLO x", "250")
	c.command(plain("ann@example.net", "sesame"), "235 2.7.0")
	c.command("MAIL FROM:<ann@example.net>", "250")
	revoked.Store(true)
	c.command("RCPT TO:<b@example.org>", "250")
	c.command("RSET", "250")
	c.command("MAIL FROM:<ann@example.net>", "421 4.7.0")
}

func TestLoginsMaySendAsThemselves(t *testing.T) {
	h := withLogins(t, fakeLogins{})
	c := h.dialTLS(&tls.Config{})
	c.command("EHLO x", "250")
	c.command("MAIL FROM:<eve@example.net>", "250")
	c.command("RCPT TO:<b@example.org>", "550 5.7.1")
	c.command("RSET", "250")
	c.command(plain("Ann@Example.net", "sesame"), "235 2.7.0")
	begin := func() {
		c.command("MAIL FROM:<ann@example.net>", "250")
		c.command("RCPT TO:<b@example.org>", "250")
		c.command("DATA", "354")
	}
	begin()
	id := idOf(t, c.command("From: Ann <ANN@example.net>\r\n\r\nhello\r\n.", "250"))
	if a := h.accepted(id); a.Client.Login != "ann@example.net" || a.Client.Protocol != "ESMTPSA" {
		t.Errorf("Client = %+v, want ann@example.net with ESMTPSA", a.Client)
	}
	if !strings.Contains(h.log.String(), "login=ann@example.net") {
		t.Error("the log does not name the login")
	}
	c.senderRefused("bob@example.net", "553 5.7.1")
	c.senderRefused("bob@away.example", "451 4.3.5")
	c.command("MAIL FROM:<>", "250")
	c.command("RSET", "250")
	for header, want := range map[string]string{
		"From: bob@example.net":                                   "550 5.7.1",
		"FROM : Ann <ann@example.net>, Bob <bob@example.net>":     "550 5.7.1",
		"From: ann@example.net\r\nFrom: bob@example.net":          "550 5.7.1",
		"From: The Boss":                                          "550 5.7.1",
		"From: bob@away.example":                                  "451 4.3.5",
		"From: " + strings.Repeat("ann@example.net,\r\n ", 100):   "250",
		"Subject: none":                                           "250",
		"From: team: ann@example.net;\r\nReply-To: b@example.net": "250",
	} {
		begin()
		c.command(header+"\r\n\r\nhello\r\n.", want)
	}
}

func TestSlowLoginBlocksNeitherOthersNorShutdown(t *testing.T) {
	slow := fakeLogins{make(chan struct{})}
	h := withLogins(t, slow)
	waits := h.dialTLS(&tls.Config{})
	waits.command("EHLO x", "250")
	waits.write(plain("slow", "sesame") + "\r\n")
	c := h.dialTLS(&tls.Config{})
	c.command("EHLO x", "250")
	c.command(plain("ann@example.net", "sesame"), "235")
	c.command(plain("ann@example.net", "sesame"), "503")
	close(slow.slow)
	waits.expectReply("454 4.7.0")
	waits.command("NOOP", "250")
	if strings.Contains(h.log.String(), "sesame") {
		t.Error("the log contains a password")
	}
}

// clientCert returns a certificate with the fields of template that is valid for as long as ca.
func clientCert(t *testing.T, ca *testenv.Cert, template *x509.Certificate) tls.Certificate {
	t.Helper()
	return testenv.NewCert(t, testenv.CertSpec{Issuer: ca, Edit: func(c *x509.Certificate) {
		*c = *template
		c.NotBefore = ca.Leaf.NotBefore
		c.NotAfter = ca.Leaf.NotAfter
	}}).TLS()
}

// certified accepts mail based on the name in the client certificate.
type certified struct{}

func (certified) Decide(_ context.Context, m *smtp.StageInput) (smtp.Decision, error) {
	if name := m.Input.Certificate; name != "" && name == m.Input.Rcpt.Local {
		return smtp.Decision{Verdict: policy.Accept, Rule: "certified"}, nil
	}
	return smtp.Decision{}, nil
}

func TestClientCertificates(t *testing.T) {
	ours, foreign := testenv.NewCA(t), testenv.NewCA(t)
	h := open(t, func(o *smtp.Options) {
		o.TLS = serverTLS(t)
		o.TLS.ClientAuth = tls.RequestClientCert
		o.TLS.ClientCAs = ours.Pool()
		o.Listeners = append(o.Listeners, smtp.Listener{Name: "tls", Address: "127.0.0.1:0", TLS: smtp.TLSImplicit})
		o.Policy.Rcpt = certified{}
	})
	for name, x := range map[string]struct {
		by       *testenv.Cert
		template x509.Certificate
		want     string
	}{
		"by DNS name":    {ours, x509.Certificate{DNSNames: []string{"Laptop.example", "x"}, Subject: pkix.Name{CommonName: "y"}}, "laptop.example"},
		"by mail name":   {ours, x509.Certificate{EmailAddresses: []string{"ann@example.net"}}, "ann@example.net"},
		"by common name": {ours, x509.Certificate{Subject: pkix.Name{CommonName: "till7"}}, "till7"},
		"foreign":        {foreign, x509.Certificate{DNSNames: []string{"laptop.example"}}, ""},
		"of a server":    {ours, x509.Certificate{DNSNames: []string{"laptop.example"}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			config := &tls.Config{
				Certificates:       []tls.Certificate{clientCert(t, x.by, &x.template)},
				ClientSessionCache: tls.NewLRUClientSessionCache(1), ServerName: "relay1.example.com",
			}
			for resumed := range 2 {
				c := h.dialTLS(config)
				if got := c.conn.(*tls.Conn).ConnectionState().DidResume; got != (resumed == 1) {
					t.Errorf("DidResume = %v, want %v", got, resumed == 1)
				}
				c.command("EHLO x", "250")
				c.command("MAIL FROM:<a@example.net>", "250")
				if x.want == "" {
					c.command("RCPT TO:<laptop.example@example.org>", "550")
					continue
				}
				c.command(`RCPT TO:<"`+x.want+`"@example.org>`, "250")
			}
		})
	}
	c := h.dialTLS(&tls.Config{})
	c.command("EHLO x", "250")
	c.command("MAIL FROM:<a@example.net>", "250")
	c.command("RCPT TO:<laptop.example@example.org>", "550")
}

func TestClientCertificateAuthenticates(t *testing.T) {
	ours, config := testenv.NewCA(t), serverTLS(t)
	config.ClientAuth = tls.RequestClientCert
	config.ClientCAs = ours.Pool()
	h := withLoginsOver(t, fakeLogins{}, config)
	presented := []tls.Certificate{clientCert(t, ours, &x509.Certificate{EmailAddresses: []string{"ann@example.net"}})}
	c := h.dialTLS(&tls.Config{Certificates: presented})
	if output := c.command("EHLO x", "250"); !strings.Contains(output, "AUTH PLAIN LOGIN EXTERNAL\r\n") {
		t.Errorf("EHLO reply = %q, want AUTH PLAIN LOGIN EXTERNAL", output)
	}
	c.command("AUTH EXTERNAL "+base64.StdEncoding.EncodeToString([]byte("bob@example.net")), "535")
	c.command("AUTH EXTERNAL", "334")
	c.command("=", "501") // an empty response is an empty line
	c.command("AUTH EXTERNAL =", "235")
	c.senderRefused("bob@example.net", "553")
	c.command("MAIL FROM:<ann@example.net>", "250")
	c.command("RCPT TO:<b@example.org>", "250")
	c.command("DATA", "354")
	if a := h.accepted(idOf(t, c.command("x\r\n.", "250"))); a.Client.Login != "ann@example.net" || a.Client.Protocol != "ESMTPSA" {
		t.Errorf("Client = %+v, want ann@example.net with ESMTPSA", a.Client)
	}
	for _, other := range []*tls.Config{
		{}, {Certificates: []tls.Certificate{clientCert(t, testenv.NewCA(t), &x509.Certificate{EmailAddresses: []string{"ann@example.net"}})}},
	} {
		c := h.dialTLS(other)
		if output := c.command("EHLO x", "250"); strings.Contains(output, "EXTERNAL") {
			t.Errorf("EHLO reply = %q, want no EXTERNAL", output)
		}
		c.command("AUTH EXTERNAL =", "504")
	}
}

func TestUnixSocketClientsNeedNoPassword(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	h := open(t, func(o *smtp.Options) {
		o.Listeners = []smtp.Listener{{Name: "local", Address: path}}
		o.Listen = func(address string) (net.Listener, error) { return net.Listen("unix", address) }
		o.Policy = testPolicy(t, `client.login != ""`)
	})
	conn, err := net.Dial("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	c := &client{t: t, conn: conn}
	c.expectReply("220")
	if offers := c.command("EHLO x", "250"); strings.Contains(offers, "AUTH") || !strings.Contains(offers, "FUTURERELEASE 3600 ") {
		t.Errorf("EHLO reply = %s, want FUTURERELEASE and no AUTH", offers)
	}
	me, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	if a := h.accepted(c.send("x\r\n")); a.Client.Login != strings.ToLower(me.Username) || a.Client.Protocol != "ESMTPA" || a.Client.IP != "" {
		t.Errorf("Client = %+v, want the local account with ESMTPA and no IP", a.Client)
	}
}

func TestPerListenerOptionsApply(t *testing.T) {
	h := open(t, func(o *smtp.Options) {
		o.Listeners = append(o.Listeners, smtp.Listener{
			Name: "odd", Address: "127.0.0.1:0", Extensions: map[string]string{"DSN": "off"},
			Options: smtp.ListenerOptions{Greeting: "mail.example ESMTP ready", BareLF: "loopback", MaxMessageBytes: 100, Recipients: 1, PerClient: 1},
		})
	})
	c := dial(t, h.server.Addresses()[1].String())
	c.expectReply("220 mail.example ESMTP ready\r\n")
	if got := c.command("EHLO x", "250"); strings.Contains(got, "DSN") || strings.Contains(got, "CHUNKING") || !strings.Contains(got, "SIZE 100\r\n") {
		t.Errorf("EHLO reply = %q, want SIZE 100 without DSN or CHUNKING", got)
	}
	other := dial(t, h.server.Addresses()[1].String())
	other.expectReply("421 4.7.0")
	if _, content := h.message(c.send("Subject: x\n\nhello\n\r\n")); !strings.HasSuffix(content, "Subject: x\r\n\r\nhello\r\n\r\n") {
		t.Errorf("content = %q, want CRLF line endings", content)
	}
	c.command("MAIL FROM:<a@example.net> SIZE=101", "552")
	c.command("MAIL FROM:<a@example.net>", "250")
	c.command("RCPT TO:<b@example.org>", "250")
	c.command("RCPT TO:<c@example.org>", "452")
	usual := h.dial()
	usual.expectReply("220 relay1.example.com ESMTP quorumta\r\n")
	usual.command("EHLO x", "250")
	usual.command("MAIL FROM:<a@example.net> SIZE=101", "250")
	usual.command("RCPT TO:<b@example.org>", "250")
	usual.command("DATA", "354")
	usual.command("Subject: x\n\nhello\r\n.", "550 5.5.2")
}

// The record of a failed login has the user name, but does not treat the client as logged in.
func TestFailedLoginIsRecordedByName(t *testing.T) {
	rejections := make(chan smtp.Rejection, 2)
	h := open(t, func(o *smtp.Options) {
		o.TLS, o.Policy.Logins, o.OnRejected = serverTLS(t), fakeLogins{}, func(r smtp.Rejection) { rejections <- r }
		o.Listeners = []smtp.Listener{
			{Name: "mx", Address: "127.0.0.1:0"}, {Name: "submissions", Address: "127.0.0.1:0", TLS: smtp.TLSImplicit, Logins: []string{"staff"}},
		}
	})
	c := h.dialTLS(&tls.Config{})
	c.command("EHLO x", "250")
	c.command(plain("ann", "outdated"), "535")
	c.command("AUTH CRAM-MD5", "504")
	if first, second := <-rejections, <-rejections; first.User != "ann" || first.Client.Login != "" || second.User != "" {
		t.Errorf("refusals = %+v and %+v, want the user name in the first only, and no login", first, second)
	}
}
