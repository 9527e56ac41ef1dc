package authresults

import (
	"strings"

	"quorumta/mail"
	"quorumta/mail/header"
)

const fieldName = "Authentication-Results"

// Field is the Authentication-Results field (RFC 8601), folded, with its last CRLF. It is
// ASCII whatever the message says.
func (r *Results) Field() string {
	lines := []string{r.Hostname, r.SPF.line()}
	if len(r.DKIM) == 0 {
		lines = append(lines, "dkim=none")
	}
	for _, s := range r.DKIM {
		lines = append(lines, s.line())
	}
	lines = append(lines, r.DMARC.line())
	if r.ARC.Result != None {
		lines = append(lines, "arc="+r.ARC.Result+because(r.ARC.Reason))
	}
	return string(header.Make(fieldName, strings.Join(lines, ";\r\n")))
}

func (s *SPF) line() string {
	line := "spf=" + s.Result
	if s.Result == PermError || s.Result == TempError {
		line += because(s.Reason)
	}
	if s.Helo {
		return line + property("smtp.helo", s.Domain)
	}
	// The address stands there as it is, or else its domain alone (section 2.3).
	if local, domain, ok := strings.Cut(s.Sender, "@"); ok && isToken(local) && isToken(domain) {
		return line + " smtp.mailfrom=" + s.Sender
	}
	return line + property("smtp.mailfrom", s.Domain)
}

func (s *Signature) line() string {
	reason := s.Reason
	if s.Result == Pass {
		reason = ""
	}
	return "dkim=" + s.Result + because(reason) + property("header.d", s.Domain) + property("header.s", s.Selector) +
		property("header.a", s.Algorithm) + property("header.b", s.Start)
}

func (d *DMARC) line() string {
	reason := ""
	if d.Result == PermError || d.Result == TempError {
		reason = d.Reason
	}
	return "dmarc=" + d.Result + because(reason) + property("policy.dmarc", d.Policy) + property("header.from", d.Domain)
}

// because is a reasonspec, "" where there is no reason.
func because(reason string) string { return property("reason", reason) }

// property is a property and its value, "" where it has none.
func property(name, value string) string {
	if value == "" {
		return ""
	}
	return " " + name + "=" + written(value)
}

// mostWritten is how much of a text is written, and mostName how long a name may be: who sends
// a message chooses them, and a line has an end (RFC 5322, section 2.1.1).
const (
	mostWritten = 150
	mostName    = 253
)

// written is a value as RFC 2045, section 5.1, has it: a token, or in quotes.
func written(s string) string {
	if isToken(s) && len(s) <= mostName {
		return s
	}
	var b strings.Builder
	b.WriteByte('"')
	for i := range min(len(s), mostWritten) {
		switch c := s[i]; {
		case c < ' ' || c >= 0x7f:
			b.WriteByte('?')
		case c == '"' || c == '\\':
			b.WriteByte('\\')
			fallthrough
		default:
			b.WriteByte(c)
		}
	}
	b.WriteByte('"')
	return b.String()
}

// isToken reports whether a value can stand without quotes.
func isToken(s string) bool {
	for i := range len(s) {
		if s[i] <= ' ' || s[i] >= 0x7f || strings.IndexByte(`()<>@,;:\"/[]?=`, s[i]) >= 0 {
			return false
		}
	}
	return s != ""
}

// Forged reports whether a field speaks in the name of hostname, though it came with the message:
// such are to be removed (RFC 8601, section 5), so that nobody takes them for ours. One that does
// not say whose it is could be anybody's, and is among them.
func Forged(f header.Field, hostname string) bool {
	return f.Is(fieldName) && speaksFor(f.Text(), hostname)
}

// speaksFor reports whether results are in the name of hostname, or in nobody's.
func speaksFor(value, hostname string) bool {
	id := server(value)
	return id == "" || mail.Fold(id) == mail.Fold(hostname)
}

// Stamp is the header with the field at its top, and without those that are Forged. Results that
// somebody before us is said to have sealed, and that are in our name, go where no seal holds.
func (r *Results) Stamp(h header.Header) header.Header {
	stamped := header.Header{header.Field(r.Field())}
	for _, f := range h {
		if r.ARC.Result == Fail && f.Is("ARC-"+fieldName) {
			_, value, _ := strings.Cut(f.Text(), ";") // what is before is the number of the set
			if speaksFor(value, r.Hostname) {
				continue
			}
		}
		if !Forged(f, r.Hostname) {
			stamped = append(stamped, f)
		}
	}
	return stamped
}

// server is the authserv-id at the beginning of a value, without comments and quotes; "" where
// there is none, as in "spf=pass".
func server(value string) string {
	depth, quoted := 0, false
	var id strings.Builder
read:
	for i := 0; i < len(value); i++ {
		c := value[i]
		switch {
		case c == '\\' && i+1 < len(value):
			if i++; depth == 0 {
				id.WriteByte(value[i])
			}
		case c == '"' && depth == 0:
			quoted = !quoted
		case quoted:
			id.WriteByte(c)
		case c == '(':
			depth++
		case c == ')' && depth > 0:
			depth--
		case depth > 0:
		case c == ';':
			break read
		case c == '\t':
			id.WriteByte(' ')
		case c >= ' ' && c != 0x7f:
			id.WriteByte(c)
		}
	}
	name, rest, _ := strings.Cut(strings.TrimLeft(id.String(), " "), " ") // a version may follow
	if strings.Contains(name, "=") || strings.HasPrefix(strings.TrimLeft(rest, " "), "=") {
		return "" // it is a result
	}
	return name
}
