package smtp_test

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"quorumta/smtp"
)

func TestUnreadyServerGreetsWith421(t *testing.T) {
	var unready atomic.Bool
	unready.Store(true)
	h := open(t, func(o *smtp.Options) { o.Unready = unready.Load })
	c := h.dial()
	c.expectReply("421 4.3.2")
	c.expectClose()

	conn, err := h.server.Connect("mx", smtp.AuthenticatedConn{Account: "root"})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	(&client{t: t, conn: conn}).expectReply("220") // a local program has no other node to try

	unready.Store(false)
	h.dial().expectReply("220")
}

// Local programs and the API are greeted even by a node that has not caught up with the cluster's configuration.
func TestLocalMailWaitsForThePolicy(t *testing.T) {
	var current atomic.Bool
	h := open(t, func(o *smtp.Options) { o.AwaitPolicy = current.Load })
	conn, err := h.server.Connect("mx", smtp.AuthenticatedConn{Account: "root"})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	c := &client{t: t, conn: conn}
	c.expectReply("220")
	c.command("HELO client.example", "250")
	c.command("MAIL FROM:<root@corp.example>", "451")
	current.Store(true)
	c.command("MAIL FROM:<root@corp.example>", "250")
}

func TestHealthChecksAreNotLogged(t *testing.T) {
	h := open(t, func(o *smtp.Options) {
		o.TLS = serverTLS(t)
		o.Listeners = []smtp.Listener{
			{Name: "proxy", Address: "127.0.0.1:0", Proxy: "loopback"},
			{Name: "implicit", Address: "127.0.0.1:0", TLS: smtp.TLSImplicit},
			{Name: "both", Address: "127.0.0.1:0", Proxy: "loopback", TLS: smtp.TLSImplicit},
		}
	})
	for _, address := range h.server.Addresses() {
		for _, linger := range []int{-1, 0} { // close with FIN, and with RST
			conn := dial(t, address.String()).conn.(*net.TCPConn)
			_ = conn.SetLinger(linger)
			_ = conn.Close()
		}
		// A client that speaks the wrong protocol is still logged.
		c := dial(t, address.String())
		c.write("EHLO client.example\r\n")
		_, _ = c.conn.Read(make([]byte, 1))
	}
	if err := h.server.Drain(context.Background()); err != nil {
		t.Fatal(err)
	}
	if log := h.log.String(); strings.Count(log, "PROXY header from") != 2 || strings.Count(log, "tls handshake failed") != 1 {
		t.Errorf("want one line for each of the 3 wrong clients and none for the health checks, got\n%s", log)
	}
}

// A handshake that the server itself interrupts is not the client's failure.
func TestDrainedHandshakeIsNotLogged(t *testing.T) {
	h := open(t, func(o *smtp.Options) {
		o.TLS = serverTLS(t)
		o.Listeners = []smtp.Listener{{Name: "implicit", Address: "127.0.0.1:0", TLS: smtp.TLSImplicit}}
	})
	drained := errors.New("the server sent no certificate")
	// The client verifies the certificate while the server waits for the end of the handshake.
	_ = tls.Client(dial(t, h.server.Addresses()[0].String()).conn, &tls.Config{InsecureSkipVerify: true, VerifyConnection: func(tls.ConnectionState) error {
		drained = h.server.Drain(t.Context())
		return nil
	}}).HandshakeContext(t.Context())
	if log := h.log.String(); drained != nil || strings.Contains(log, "tls handshake failed") {
		t.Errorf("Drain() = %v, want nil and no failed handshake in the log:\n%s", drained, log)
	}
}

// proxyField encodes a type, a length and a value, as version 2 of the PROXY protocol does.
func proxyField(kind byte, value string) string {
	return string(binary.BigEndian.AppendUint16([]byte{kind}, uint16(len(value)))) + value
}

func TestTLSAtTheBalancerCounts(t *testing.T) {
	h := open(t, func(o *smtp.Options) {
		o.TLS = serverTLS(t)
		o.Listeners = []smtp.Listener{{Name: "submission", Address: "127.0.0.1:0", TLS: smtp.TLSRequire, Proxy: "loopback", Logins: []string{"staff"}}}
		o.Policy = testPolicy(t, `client.login != ""`)
		o.Policy.Logins = fakeLogins{}
	})
	const encrypted, plaintext = "\x01\x00\x00\x00\x00", "\x00\x00\x00\x00\x00"
	for _, tt := range []struct{ fields, tls string }{
		{"", ""},
		{proxyField(0x20, plaintext), ""},
		{proxyField(0x20, "\x01"), ""},
		{proxyField(0x20, encrypted), "TLS"},
		{proxyField(0x20, encrypted+proxyField(0x21, "TLSv1.3")), "TLS 1.3"},
		{proxyField(0x20, encrypted+proxyField(0x21, "TLSv1.3")+proxyField(0x23, "TLS_AES_256_GCM_SHA384")), "TLS 1.3 TLS_AES_256_GCM_SHA384"},
		{
			proxyField(0x20, encrypted+proxyField(0x21, "TLSv1.2")+proxyField(0x23, "ECDHE-RSA-AES128-GCM-SHA256")),
			"TLS 1.2 TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
		},
	} {
		c := h.dial()
		c.write("\r\n\r\n\x00\r\nQUIT\n\x21" + proxyField(0x11, "\xc0\x00\x02\x07\xc0\x00\x02\x01\x10\xe1\x01\xd1"+tt.fields))
		c.expectReply("220")
		if offered := strings.Contains(c.command("EHLO x", "250"), "STARTTLS"); offered != (tt.tls == "") {
			t.Errorf("with the fields %q, STARTTLS offered = %v", tt.fields, offered)
		}
		if tt.tls == "" {
			c.command(plain("a@example.net", "sesame"), "530")
			continue
		}
		c.command(plain("a@example.net", "sesame"), "235")
		c.command("MAIL FROM:<a@example.net>", "250")
		c.command("RCPT TO:<b@example.org>", "250")
		c.command("DATA", "354")
		client := h.accepted(idOf(t, c.command("From: a@example.net\r\n\r\nx\r\n.", "250"))).Client
		if client.TLS != tt.tls || client.Protocol != "ESMTPSA" {
			t.Errorf("recorded TLS %q and protocol %s, want %q and ESMTPSA", client.TLS, client.Protocol, tt.tls)
		}
	}
}
