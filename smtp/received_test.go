package smtp

import (
	"crypto/tls"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
)

func TestReceivedFieldFormat(t *testing.T) {
	at := time.Date(2026, 11, 3, 8, 5, 0, 0, time.FixedZone("", 3600))
	one := []mail.Recipient{{Address: mail.Address{Local: "b c", Domain: "example.org"}}}
	for _, c := range []struct {
		client   event.Client
		envelope mail.Envelope
		cipher   string
		want     string
	}{
		{event.Client{IP: "192.0.2.1", Name: "c.example", Helo: "h", Protocol: "ESMTPS"}, mail.Envelope{Recipients: one}, "TLS_AES_128_GCM_SHA256",
			"Received: from h (c.example [192.0.2.1])\r\n\tby r.example with ESMTPS id ID\r\n\tfor <\"b c\"@example.org>\r\n\ttls TLS_AES_128_GCM_SHA256;\r\n\tTue, 3 Nov 2026 07:05:00 +0000\r\n"},
		{event.Client{IP: "2001:db8::1", Helo: "[IPv6:2001:db8::1]", Protocol: "SMTP"}, mail.Envelope{Recipients: append(one, one...)}, "",
			"Received: from [IPv6:2001:db8::1] ([IPv6:2001:db8::1])\r\n\tby r.example with SMTP id ID;\r\n\tTue, 3 Nov 2026 07:05:00 +0000\r\n"},
		{event.Client{Helo: "h", Protocol: "UTF8SMTP"}, mail.Envelope{Priority: -3}, "",
			"Received: from h (unknown)\r\n\tby r.example with UTF8SMTP id ID\r\n\tpriority -3;\r\n\tTue, 3 Nov 2026 07:05:00 +0000\r\n"},
		{event.Client{Helo: "b\u00fcro.example", Protocol: "ESMTP"},
			mail.Envelope{Recipients: []mail.Recipient{{Address: mail.Address{Local: "a", Domain: "b\u00fccher.example"}}}}, "",
			"Received: from xn--bro-hoa.example (unknown)\r\n\tby r.example with ESMTP id ID\r\n\tfor <a@xn--bcher-kva.example>;\r\n\tTue, 3 Nov 2026 07:05:00 +0000\r\n"},
		{event.Client{Helo: "a\u200cb.example", Protocol: "ESMTP"},
			mail.Envelope{Recipients: []mail.Recipient{{Address: mail.Address{Local: "\u00f6", Domain: "x.example"}}}}, "",
			"Received: from unknown (unknown)\r\n\tby r.example with ESMTP id ID;\r\n\tTue, 3 Nov 2026 07:05:00 +0000\r\n"},
	} {
		if got := string(receivedField("r.example", c.client, &c.envelope, c.cipher, "ID", at)); got != c.want {
			t.Errorf("got %q\nwant %q", got, c.want)
		}
	}
}

func TestProtocolName(t *testing.T) {
	for want, got := range map[string]string{
		"SMTP":       protocolName(false, false, true, true),
		"ESMTP":      protocolName(true, false, false, false),
		"ESMTPS":     protocolName(true, false, true, false),
		"ESMTPA":     protocolName(true, false, false, true),
		"ESMTPSA":    protocolName(true, false, true, true),
		"UTF8SMTP":   protocolName(true, true, false, false),
		"UTF8SMTPS":  protocolName(true, true, true, false),
		"UTF8SMTPSA": protocolName(true, true, true, true),
	} {
		if got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	if versionCipher, cipher := tlsNames(&tls.ConnectionState{Version: tls.VersionTLS13, CipherSuite: tls.TLS_AES_128_GCM_SHA256}); versionCipher !=
		"TLS 1.3 TLS_AES_128_GCM_SHA256" ||
		cipher != "TLS_AES_128_GCM_SHA256" {
		t.Errorf("tlsNames() = %s, %s; want TLS 1.3 and TLS_AES_128_GCM_SHA256", versionCipher, cipher)
	}
}
