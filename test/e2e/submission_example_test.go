package e2e

import (
	"crypto/tls"
	"errors"
	"net"
	"net/smtp"
	"net/textproto"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/internal/testenv"
	"quorumta/smtp/smtptest"
)

// millLogins are the example's users with known passwords: "warp and weft", "shuttle" and "forty pounds".
const millLogins = `ida@mill.example:$5$mill$B7e.XtgM0HjVUF5i.W5H9q44Tdr7GyE5sw5NvBoREV4
otto@mill.example:$5$mill$GujgqzHPNvBv8WXahxWYq.s9j9DOsckCccHVGUSrfv3
scales:$5$mill$u3rrmbkWUCy/8G6Q9kE8Xv.oy7Oe7s6Nq1tMr83aJZ5
`

// submissionCase is an attempt to send mail to an external address with some credentials.
type submissionCase struct {
	name, login, password string
	certificate           bool
	from, author          string // author is the From header, if it differs
	code                  int    // reply code or class of the rejection at any stage; 0 if accepted
	ours                  bool   // Postfix does not perform this check
}

func submissionCases() []submissionCase {
	return []submissionCase{
		{name: "no login", from: "ida@mill.example", code: 5},
		{name: "a login", login: "ida@mill.example", password: "warp and weft", from: "ida@mill.example"},
		{name: "a wrong password", login: "ida@mill.example", password: "shuttle", from: "ida@mill.example", code: 535},
		{name: "no password", login: "ida@mill.example", from: "ida@mill.example", code: 535},
		{name: "nobody's login", login: "eva@mill.example", password: "shuttle", from: "eva@mill.example", code: 535},
		{name: "a shared address", login: "otto@mill.example", password: "shuttle", from: "Orders+7@mill.example"},
		{name: "another's address", login: "otto@mill.example", password: "shuttle", from: "ida@mill.example", code: 5},
		{name: "a machine's domain", login: "scales", password: "forty pounds", from: "gate3@yard.mill.example"},
		{name: "a domain beside it", login: "scales", password: "forty pounds", from: "gate3@mill.example", code: 5},
		{
			name: "another's name in From", login: "otto@mill.example", password: "shuttle",
			from: "otto@mill.example", author: "ida@mill.example", code: 5, ours: true,
		},
		{name: "a certificate", certificate: true, from: "press@mill.example"},
	}
}

// submit performs the attempt and returns the rejection, if any. implicit selects implicit TLS instead of
// STARTTLS.
func (s submissionCase) submit(address string, machine tls.Certificate, implicit bool) error {
	config := &tls.Config{InsecureSkipVerify: true}
	if s.certificate {
		config.Certificates = []tls.Certificate{machine}
	}
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	if implicit {
		conn = tls.Client(conn, config)
	}
	c, err := smtp.NewClient(conn, "localhost")
	if err != nil {
		return err
	}
	if !implicit {
		if offered, _ := c.Extension("AUTH"); offered {
			return errors.New("a login is offered in the clear")
		}
		if err := c.StartTLS(config); err != nil {
			return err
		}
	}
	if s.login != "" {
		if err := c.Auth(smtp.PlainAuth("", s.login, s.password, "localhost")); err != nil {
			return err
		}
	}
	if err := c.Mail(s.from); err != nil {
		return err
	}
	if err := c.Rcpt("box@" + smtptest.Domain); err != nil {
		return err
	}
	w, err := c.Data()
	if err != nil {
		return err
	}
	author := s.from
	if s.author != "" {
		author = s.author
	}
	if _, err := w.Write([]byte("From: " + author + "\r\nSubject: " + s.name + "\r\n\r\nx\r\n")); err != nil {
		return err
	}
	return w.Close()
}

// runSubmissionCases runs all cases against a server.
func runSubmissionCases(t *testing.T, address string, machine tls.Certificate, implicit, ours bool) {
	t.Helper()
	for _, s := range submissionCases() {
		if s.ours && !ours {
			continue
		}
		err := s.submit(address, machine, implicit)
		var reply *textproto.Error
		if s.code == 0 && err == nil {
			continue
		}
		if s.code > 0 && errors.As(err, &reply) && (reply.Code == s.code || reply.Code/100 == s.code) {
			continue
		}
		t.Errorf("%s: submit = %v, want code %d", s.name, err, s.code)
	}
}

// clientCertificate returns a machine's client certificate and the path of its CA file.
func clientCertificate(t *testing.T) (machine tls.Certificate, authority string) {
	t.Helper()
	cert, key := smtptest.WriteKeyPair(t, "press.mill.example")
	machine, err := tls.LoadX509KeyPair(cert, key)
	if err != nil {
		t.Fatal(err)
	}
	return machine, cert
}

// In the submission example, a client with a login or certificate can send anywhere, as the sender table
// allows, and its address is not disclosed.
func TestSubmissionExample(t *testing.T) {
	t.Parallel()
	machine, authority := clientCertificate(t)
	root, err := os.ReadFile(authority)
	if err != nil {
		t.Fatal(err)
	}
	hop := &smtptest.NextHop{}
	next := hop.Start(t)
	starttls, implicit := testenv.ReserveAddress(t).String(), testenv.ReserveAddress(t).String()
	c := exampleNode(t, "submission", map[string]string{"logins": millLogins, "machines.pem": string(root)}, func(config string) string {
		config = replaceOnce(t, config, `":587"`, `"`+starttls+`"`)
		config = replaceOnce(t, config, `":465"`, `"`+implicit+`"`)
		return replaceOnce(t, config, "mx: {}, ignore_target_hosts: [private]", `hosts: ["`+next+`"]`)
	})
	runSubmissionCases(t, starttls, machine, false, true)
	runSubmissionCases(t, implicit, machine, true, true)
	waitEmpty(t, c)
	for _, s := range submissionCases() {
		got := hop.WithSubject(s.name)
		if want := 2; s.code == 0 && len(got) != want || s.code != 0 && len(got) > 0 {
			t.Errorf("%s: arrived %d times, want twice if accepted and never if rejected", s.name, len(got))
		}
		for _, a := range got {
			if !strings.Contains(a.Content, "Received: by send.mill.example") ||
				strings.Contains(a.Content, "127.0.0.1") || !strings.Contains(a.Content, "\r\nMessage-ID: <") {
				t.Errorf("%s: want a Message-ID and a Received header without the client's address:\n%s", s.name, a.Content)
			}
		}
	}
}

// Postfix, with the same sender table and the same logins in Dovecot, accepts and rejects the same mail.
func TestSubmissionMatchesPostfix(t *testing.T) {
	t.Parallel()
	machine, authority := clientCertificate(t)
	cert, key := smtptest.WriteKeyPair(t, "send.mill.example")
	senders, err := filepath.Abs("../../deploy/examples/submission/senders")
	if err != nil {
		t.Fatal(err)
	}
	sasl := smtptest.StartDovecotSASL(t, "", "ida@mill.example:warp and weft", "otto@mill.example:shuttle", "scales:forty pounds")
	p := smtptest.StartPostfix(t, "",
		"smtpd_tls_security_level = encrypt", "smtpd_tls_cert_file = "+cert, "smtpd_tls_key_file = "+key,
		"smtpd_tls_CAfile = "+authority, "smtpd_tls_ask_ccert = yes", "smtpd_tls_auth_only = yes",
		"smtpd_sasl_auth_enable = yes", "smtpd_sasl_type = dovecot", "smtpd_sasl_path = "+sasl,
		"recipient_delimiter = +", "mynetworks = 192.0.2.0/24", "smtpd_sender_login_maps = texthash:"+senders,
		"smtpd_relay_restrictions = permit_sasl_authenticated, permit_tls_all_clientcerts, reject",
		"smtpd_recipient_restrictions = reject_authenticated_sender_login_mismatch, permit_sasl_authenticated, permit_tls_all_clientcerts, reject")
	runSubmissionCases(t, p.Address, machine, false, false)
}
