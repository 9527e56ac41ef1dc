package milter

import (
	"net/netip"
	"strconv"
	"strings"

	"quorumta/mail"
	"quorumta/policy/filter"
)

// stage is a protocol stage with its own macros (SMFIM).
type stage uint32

const (
	atConnect stage = iota
	atHelo
	atMail
	atRcpt
	atData
	atEndOfMessage
	atEndOfHeader
)

// defaultMacros lists the macros that Postfix sends unless the milter chooses its own (postconf(5),
// milter_*_macros). Names longer than one character are sent in braces.
var defaultMacros = map[stage][]string{
	atConnect:      {"j", "daemon_name", "daemon_addr", "v", "_"},
	atHelo:         {"tls_version", "cipher", "cipher_bits", "cert_subject", "cert_issuer"},
	atMail:         {"i", "auth_type", "auth_authen", "auth_author", "mail_addr", "mail_host", "mail_mailer"},
	atRcpt:         {"i", "rcpt_addr", "rcpt_host", "rcpt_mailer"},
	atData:         {"i"},
	atEndOfMessage: {"i"},
	atEndOfHeader:  {"i"},
}

// mailer is the transport name that is reported to milters.
const mailer = "smtp"

// macroValues maps macro names, without braces, to their values. to is the current recipient.
var macroValues = map[string]func(m *filter.Mail, to mail.Address) string{
	"j": func(m *filter.Mail, _ mail.Address) string { return m.Client.Hostname },
	"v": func(*filter.Mail, mail.Address) string { return "quorumta" },
	"i": func(m *filter.Mail, _ mail.Address) string { return m.ID },
	"_": func(m *filter.Mail, _ mail.Address) string {
		return clientName(&m.Client) + " [" + clientIP(&m.Client).String() + "]"
	},
	"daemon_addr":    func(m *filter.Mail, _ mail.Address) string { return serverIP(&m.Client) },
	"daemon_port":    func(m *filter.Mail, _ mail.Address) string { return serverPort(&m.Client) },
	"daemon_name":    func(m *filter.Mail, _ mail.Address) string { return m.Client.Listener },
	"client_addr":    func(m *filter.Mail, _ mail.Address) string { return clientIP(&m.Client).String() },
	"client_name":    func(m *filter.Mail, _ mail.Address) string { return clientName(&m.Client) },
	"client_ptr":     func(m *filter.Mail, _ mail.Address) string { return clientName(&m.Client) },
	"client_port":    func(m *filter.Mail, _ mail.Address) string { return strconv.Itoa(int(m.Client.Port)) },
	"client_resolve": func(m *filter.Mail, _ mail.Address) string { return resolveStatus(&m.Client) },
	"tls_version":    func(m *filter.Mail, _ mail.Address) string { return m.Client.TLS },
	"cipher":         func(m *filter.Mail, _ mail.Address) string { return m.Client.Cipher },
	"cipher_bits":    func(m *filter.Mail, _ mail.Address) string { return cipherBits(m.Client.Cipher) },
	"cert_subject":   func(m *filter.Mail, _ mail.Address) string { return m.Client.Certificate },
	"cert_issuer":    func(m *filter.Mail, _ mail.Address) string { return m.Client.Issuer },
	"auth_author":    func(m *filter.Mail, _ mail.Address) string { return m.AuthParameter },
	"auth_type":      func(m *filter.Mail, _ mail.Address) string { return m.Client.Mechanism },
	"auth_authen":    func(m *filter.Mail, _ mail.Address) string { return m.Client.Login },
	"mail_addr":      func(m *filter.Mail, _ mail.Address) string { return m.Envelope.From.String() },
	"mail_host":      func(m *filter.Mail, _ mail.Address) string { return m.Envelope.From.Domain },
	"mail_mailer":    func(*filter.Mail, mail.Address) string { return mailer },
	"rcpt_addr":      func(_ *filter.Mail, to mail.Address) string { return to.String() },
	"rcpt_host":      func(_ *filter.Mail, to mail.Address) string { return to.Domain },
	"rcpt_mailer": func(_ *filter.Mail, to mail.Address) string {
		if to.IsNull() {
			return ""
		}
		return mailer
	},
}

// rejectedRcptMacros encodes the macros for a recipient that was rejected elsewhere. As in Sendmail and Postfix,
// the reply replaces the routing information.
func (s *session) rejectedRcptMacros(m *filter.Mail, reply mail.Reply) string {
	values := map[string]string{"rcpt_mailer": "error", "rcpt_host": reply.Enhanced, "rcpt_addr": reply.Text}
	var b strings.Builder
	for _, name := range s.macroNames(atRcpt) {
		if value := values[strings.Trim(name, "{}")]; value != "" {
			b.WriteString(cString("{"+strings.Trim(name, "{}")+"}") + cString(mail.Printable(value)))
			continue
		}
		b.WriteString(encodeMacros([]string{name}, m, mail.Address{}))
	}
	return b.String()
}

// encodeMacros encodes the named macros as name and value pairs, omitting unknown and empty ones.
func encodeMacros(names []string, m *filter.Mail, to mail.Address) string {
	var b strings.Builder
	for _, name := range names {
		name = strings.TrimSuffix(strings.TrimPrefix(name, "{"), "}")
		of := macroValues[name]
		if of == nil {
			continue
		}
		value := of(m, to)
		if value == "" {
			continue
		}
		if len(name) > 1 {
			name = "{" + name + "}"
		}
		b.WriteString(cString(name) + cString(value))
	}
	return b.String()
}

// clientIP returns the client's IP address, or 127.0.0.1 for a local program.
func clientIP(c *filter.Client) netip.Addr {
	if !c.IP.IsValid() {
		return netip.AddrFrom4([4]byte{127, 0, 0, 1})
	}
	return c.IP.Unmap().WithZone("")
}

// serverIP returns the IP address that the client connected to, or "" if the listener has none.
func serverIP(c *filter.Client) string {
	if !c.Server.IsValid() {
		return ""
	}
	return c.Server.Addr().Unmap().WithZone("").String()
}

// serverPort returns the port that the client connected to, or "" if the listener has none.
func serverPort(c *filter.Client) string {
	if !c.Server.IsValid() {
		return ""
	}
	return strconv.Itoa(int(c.Server.Port()))
}

// clientName returns the client's host name, "localhost" for a local program, or "unknown".
func clientName(c *filter.Client) string {
	switch {
	case !c.IP.IsValid():
		return "localhost"
	case c.Name == "":
		return "unknown"
	}
	return c.Name
}

// connectHostname returns the host name for the connect command: the client's name, or else its address in brackets.
func connectHostname(c *filter.Client) string {
	if name := clientName(c); name != "unknown" {
		return name
	}
	return "[" + clientIP(c).String() + "]"
}

// resolveStatus returns the value of the client_resolve macro.
func resolveStatus(c *filter.Client) string {
	if c.NameFailed {
		return "TEMP"
	}
	if clientName(c) == "unknown" {
		return "FAIL"
	}
	return "OK"
}

// cipherBits returns the key length of the named cipher suite, or "" if it is unknown.
func cipherBits(cipher string) string {
	for _, n := range []string{"256", "128"} {
		if strings.Contains(cipher, "_"+n+"_") || strings.Contains(cipher, "CHACHA20") {
			return n
		}
	}
	return ""
}
