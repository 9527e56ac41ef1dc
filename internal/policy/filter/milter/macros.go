package milter

import (
	"net/netip"
	"strconv"
	"strings"

	"quorumta/internal/policy/filter"
	"quorumta/mail"
)

// stage is a moment with macros of its own (SMFIM).
type stage uint32

const (
	atConnect stage = iota
	atHelo
	atMail
	atRcpt
	atData
	atEnd
	atHeadEnd
)

// usualMacros are what Postfix sends where a milter makes no choice (postconf(5),
// milter_*_macros). Names of more than one character stand in braces.
var usualMacros = map[stage][]string{
	atConnect: {"j", "daemon_name", "daemon_addr", "v", "_"},
	atHelo:    {"tls_version", "cipher", "cipher_bits", "cert_subject", "cert_issuer"},
	atMail:    {"i", "auth_type", "auth_authen", "auth_author", "mail_addr", "mail_host", "mail_mailer"},
	atRcpt:    {"i", "rcpt_addr", "rcpt_host", "rcpt_mailer"},
	atData:    {"i"},
	atEnd:     {"i"},
	atHeadEnd: {"i"},
}

// mailer is by what mail leaves, as far as milters know mailers.
const mailer = "smtp"

// values are what macros stand for, by their names without braces. to is the recipient that
// the milter is told about.
var values = map[string]func(m *filter.Mail, to mail.Address) string{
	"j": func(m *filter.Mail, _ mail.Address) string { return m.Client.Hostname },
	"v": func(*filter.Mail, mail.Address) string { return "quorumta" },
	"i": func(m *filter.Mail, _ mail.Address) string { return m.ID },
	"_": func(m *filter.Mail, _ mail.Address) string {
		return nameOf(&m.Client) + " [" + addressOf(&m.Client).String() + "]"
	},
	"daemon_addr":    func(m *filter.Mail, _ mail.Address) string { return serverOf(&m.Client) },
	"daemon_port":    func(m *filter.Mail, _ mail.Address) string { return portOf(&m.Client) },
	"daemon_name":    func(m *filter.Mail, _ mail.Address) string { return m.Client.Listener },
	"client_addr":    func(m *filter.Mail, _ mail.Address) string { return addressOf(&m.Client).String() },
	"client_name":    func(m *filter.Mail, _ mail.Address) string { return nameOf(&m.Client) },
	"client_ptr":     func(m *filter.Mail, _ mail.Address) string { return nameOf(&m.Client) },
	"client_port":    func(m *filter.Mail, _ mail.Address) string { return strconv.Itoa(int(m.Client.Port)) },
	"client_resolve": func(m *filter.Mail, _ mail.Address) string { return resolved(&m.Client) },
	"tls_version":    func(m *filter.Mail, _ mail.Address) string { return m.Client.TLS },
	"cipher":         func(m *filter.Mail, _ mail.Address) string { return m.Client.Cipher },
	"cipher_bits":    func(m *filter.Mail, _ mail.Address) string { return bits(m.Client.Cipher) },
	"cert_subject":   func(m *filter.Mail, _ mail.Address) string { return m.Client.Certificate },
	"cert_issuer":    func(m *filter.Mail, _ mail.Address) string { return m.Client.Issuer },
	"auth_author":    func(m *filter.Mail, _ mail.Address) string { return m.Author },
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

// refused are the macros for a recipient whom others have refused: the reply stands in the place of
// where mail would go, as Sendmail and Postfix have it.
func (t *talk) refused(m *filter.Mail, reply mail.Reply) string {
	said := map[string]string{"rcpt_mailer": "error", "rcpt_host": reply.Enhanced, "rcpt_addr": reply.Text}
	var b strings.Builder
	for _, name := range t.names(atRcpt) {
		if value := said[strings.Trim(name, "{}")]; value != "" {
			b.WriteString(text("{"+strings.Trim(name, "{}")+"}") + text(mail.Printable(value)))
			continue
		}
		b.WriteString(macros([]string{name}, m, mail.Address{}))
	}
	return b.String()
}

// macros are what a milter is told beside a command.
func macros(names []string, m *filter.Mail, to mail.Address) string {
	var b strings.Builder
	for _, name := range names {
		name = strings.TrimSuffix(strings.TrimPrefix(name, "{"), "}")
		of := values[name]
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
		b.WriteString(text(name) + text(value))
	}
	return b.String()
}

// addressOf is the client's address. A program of this machine counts as one that connects
// by it.
func addressOf(c *filter.Client) netip.Addr {
	if !c.IP.IsValid() {
		return netip.AddrFrom4([4]byte{127, 0, 0, 1})
	}
	return c.IP.Unmap().WithZone("")
}

// serverOf is the address at which the client has connected, and portOf its port; "" where the
// listener has none.
func serverOf(c *filter.Client) string {
	if !c.Server.IsValid() {
		return ""
	}
	return c.Server.Addr().Unmap().WithZone("").String()
}

func portOf(c *filter.Client) string {
	if !c.Server.IsValid() {
		return ""
	}
	return strconv.Itoa(int(c.Server.Port()))
}

// nameOf is the client's name; milters know "unknown" for none.
func nameOf(c *filter.Client) string {
	switch {
	case !c.IP.IsValid():
		return "localhost"
	case c.Name == "":
		return "unknown"
	}
	return c.Name
}

// hostOf is the client's name where it connects: its address stands for none.
func hostOf(c *filter.Client) string {
	if name := nameOf(c); name != "unknown" {
		return name
	}
	return "[" + addressOf(c).String() + "]"
}

func resolved(c *filter.Client) string {
	if nameOf(c) == "unknown" {
		return "FAIL"
	}
	return "OK"
}

// bits is the length of a cipher's key, which its name tells.
func bits(cipher string) string {
	for _, n := range []string{"256", "128"} {
		if strings.Contains(cipher, "_"+n+"_") || strings.Contains(cipher, "CHACHA20") {
			return n
		}
	}
	return ""
}
