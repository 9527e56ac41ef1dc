package smtp_test

import (
	"crypto/tls"
	"crypto/x509"
	"strings"
	"testing"

	"quorumta/internal/testenv"
	"quorumta/smtp"
)

func TestServerAuthClientCertificate(t *testing.T) {
	ours := testenv.NewCA(t)
	for _, x := range []struct {
		by            *testenv.Cert
		purpose       x509.ExtKeyUsage
		allow         bool
		reply, reason string
	}{
		{ours, x509.ExtKeyUsageServerAuth, true, "250", ""},
		{ours, x509.ExtKeyUsageServerAuth, false, "550", "set tls.allow_server_auth"},
		{ours, x509.ExtKeyUsageCodeSigning, true, "550", "incompatible key usage"},
		{testenv.NewCA(t), x509.ExtKeyUsageServerAuth, true, "550", "unknown authority"},
	} {
		h := open(t, func(o *smtp.Options) {
			o.TLS = serverTLS(t)
			o.TLS.ClientAuth = tls.RequestClientCert
			o.TLS.ClientCAs = ours.Pool()
			o.Listeners = append(o.Listeners, smtp.Listener{Name: "tls", Address: "127.0.0.1:0", TLS: smtp.TLSImplicit, AllowServerAuth: x.allow})
			o.Policy.Rcpt = certified{}
		})
		presented := clientCert(t, x.by, &x509.Certificate{DNSNames: []string{"mx.example"}, ExtKeyUsage: []x509.ExtKeyUsage{x.purpose}})
		c := h.dialTLS(&tls.Config{Certificates: []tls.Certificate{presented}})
		c.command("EHLO x", "250")
		c.command("EHLO x", "250")
		c.command("MAIL FROM:<a@example.net>", "250")
		c.command("RCPT TO:<mx.example@example.org>", x.reply)
		if log := h.log.String(); strings.Count(log, "client certificate ignored") != min(1, len(x.reason)) || !strings.Contains(log, x.reason) {
			t.Errorf("the log is %q, want one line with the reason %q, if there is one", log, x.reason)
		}
		if x.reason != "" {
			continue
		}
		c.command("DATA", "354")
		c.command("x\r\n.", "250")
		if log := h.log.String(); !strings.Contains(log, "key_exchange=X25519MLKEM768") {
			t.Errorf("the log is %q, want the key exchange", log)
		}
	}
}
