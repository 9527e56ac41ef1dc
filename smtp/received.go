package smtp

import (
	"crypto/tls"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
)

// receivedField returns our Received header for a message (RFC 5321, section 4.4):
//
//	Received: from helo (name [address])
//		by hostname with ESMTPS id 01j…
//		for <only@recipient>
//		tls TLS_AES_128_GCM_SHA256
//		priority 3;
//		Mon, 23 Nov 2026 12:00:00 +0000
//
// The tls clause is from RFC 8314, section 4.3, and priority from RFC 6710. Only a sole recipient is named, so
// that recipients do not learn of each other. The header is ASCII, so that it never makes a message require
// SMTPUTF8.
func receivedField(hostname string, c event.Client, e *mail.Envelope, cipher string, id mail.MessageID, at time.Time) []byte {
	var b strings.Builder
	b.Grow(256)
	b.WriteString("Received: from " + asciiHelo(c.Helo) + " (")
	if c.Name != "" {
		b.WriteString(c.Name + " ")
	}
	b.WriteString(addressLiteral(c.IP) + ")\r\n\tby " + hostname + " with " + c.Protocol + " id " + string(id))
	if len(e.Recipients) == 1 {
		if to := e.Recipients[0].Address.ToASCII(); to.IsASCII() {
			b.WriteString("\r\n\tfor <" + to.String() + ">")
		}
	}
	if cipher != "" {
		b.WriteString("\r\n\ttls " + cipher)
	}
	if e.Priority != 0 {
		b.WriteString("\r\n\tpriority " + strconv.Itoa(int(e.Priority)))
	}
	b.WriteString(";\r\n\t" + at.UTC().Format("Mon, 2 Jan 2006 15:04:05 -0700") + "\r\n")
	return []byte(b.String())
}

// asciiHelo returns the client's HELO name in ASCII, or "unknown" if it has none or it cannot be converted.
func asciiHelo(helo string) string {
	if a := (mail.Address{Local: "x", Domain: helo}).ToASCII(); a.IsASCII() && helo != "" {
		return a.Domain
	}
	return "unknown"
}

// addressLiteral formats an IP address as in RFC 5321, section 4.1.3.
func addressLiteral(ip string) string {
	a, err := netip.ParseAddr(ip)
	switch {
	case err != nil:
		return "unknown"
	case a.Is6():
		return "[IPv6:" + ip + "]"
	}
	return "[" + ip + "]"
}

// protocolName returns the protocol for the "with" clause (RFC 3848 and RFC 6531, section 4.3).
func protocolName(extended, utf8, secure, authenticated bool) string {
	name := "SMTP"
	switch {
	case !extended:
		return name
	case utf8:
		name = "UTF8SMTP"
	default:
		name = "ESMTP"
	}
	if secure {
		name += "S"
	}
	if authenticated {
		name += "A"
	}
	return name
}

// tlsNames returns the TLS version with the cipher suite, and the suite alone. Both are empty without TLS.
func tlsNames(s *tls.ConnectionState) (versionCipher, cipher string) {
	if s == nil {
		return "", ""
	}
	switch { // a load balancer need not report the details
	case s.Version == 0:
		return "TLS", ""
	case s.CipherSuite == 0:
		return tls.VersionName(s.Version), ""
	}
	cipher = tls.CipherSuiteName(s.CipherSuite)
	return tls.VersionName(s.Version) + " " + cipher, cipher
}
