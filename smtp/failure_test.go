package smtp_test

import (
	"crypto/tls"
	"crypto/x509"
	"os/exec"
	"strings"
	"testing"
	"time"

	"quorumta/internal/testenv"
	"quorumta/smtp"
)

func TestFailedHandshakesAreExplained(t *testing.T) {
	failures := make(chan smtp.Rejection, 20)
	h := open(t, func(o *smtp.Options) {
		o.TLS = serverTLS(t)
		o.OnSessionFailed = func(r smtp.Rejection) { failures <- r }
		o.Listeners = []smtp.Listener{
			{Name: "mx", Address: "127.0.0.1:0", TLS: smtp.TLSOffer},
			{Name: "implicit", Address: "127.0.0.1:0", TLS: smtp.TLSImplicit},
			{Name: "proxy", Address: "127.0.0.1:0", Proxy: "loopback"},
		}
	})
	for _, address := range h.server.Addresses() { // health checks
		_ = dial(t, address.String()).conn.Close()
	}
	expect := func(cause string) {
		t.Helper()
		select {
		case r := <-failures:
			if r.Stage != "tls" || r.Client.IP != "127.0.0.1" || !strings.Contains(r.Reply, cause) || !strings.Contains(h.log.String(), cause) {
				t.Errorf("want %q in the failure %+v and in the log:\n%s", cause, r, h.log.String())
			}
		case <-time.After(time.Minute):
			t.Errorf("no failure was reported, want %q", cause)
		}
	}
	for cause, config := range map[string]*tls.Config{
		"rejected the certificate": {RootCAs: x509.NewCertPool()},
		"no TLS version in common": {MinVersion: tls.VersionTLS10, MaxVersion: tls.VersionTLS10},
		"need an RSA certificate":  {MaxVersion: tls.VersionTLS12, CipherSuites: []uint16{tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256}},
	} {
		c := h.dial()
		c.expectReply("220")
		c.command("STARTTLS", "220")
		config.ServerName = "relay1.example.com"
		_ = tls.Client(c.conn, config).HandshakeContext(t.Context())
		expect(cause)
	}
	c := h.dial()
	_ = tls.Client(c.conn, &tls.Config{ServerName: "relay1.example.com"}).HandshakeContext(t.Context())
	_ = c.conn.Close()
	expect("implicit TLS on a STARTTLS port")
	dial(t, h.server.Addresses()[1].String()).write("EHLO printer\r\n")
	expect("expects TLS from the first byte")

	openssl := testenv.RequireProgram(t, "openssl", "openssl")
	for _, version := range []string{"-tls1_2", "-tls1_3"} {
		_ = exec.CommandContext(t.Context(), openssl, "s_client", version, "-verify_return_error", "-starttls", "smtp", "-connect", h.address()).Run()
		expect("certificate")
	}
	if err := h.server.Drain(t.Context()); err != nil || len(failures) > 0 {
		t.Errorf("Drain() = %v with %d further failures, want none", err, len(failures))
	}
}
