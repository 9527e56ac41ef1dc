// Package submission completes mail where it is written: programs on a host, and people's
// mail clients, leave to the relay what a message needs on its way (RFC 6409, section 8).
// Mail that is only relayed has all of it, and nobody may touch it.
package submission

import (
	"strings"
	"time"
	"unicode/utf8"

	"quorumta/mail"
	"quorumta/mail/header"
)

// Rules say what is completed, and what nobody outside is to read.
type Rules struct {
	// Domain is what names without one get.
	Domain string
	// HideClient leaves the client out of our Received field.
	HideClient bool
	// Remove are names of fields that are taken out; one may end in a *.
	Remove []string
	// Bare leaves names without a domain as they are: who reads the mail next gives them one.
	Bare bool
}

// Origin is what is known of a message beside its content.
type Origin struct {
	// From is the sender in the envelope, and Name what people call them; "" where nobody knows.
	From mail.Address
	Name string
	// ID is not that of any other message.
	ID string
	At time.Time
	// UTF8: the header may have characters that are not ASCII.
	UTF8 bool
}

// Recipient completes an address of the envelope, as it stands between < and >. Alone,
// "postmaster" is the relay's (RFC 5321, section 4.5.1), and stays.
func (r *Rules) Recipient(s string) string {
	if valid(s) {
		return s
	}
	return r.Sender(s)
}

// Sender does the same for who sends. Nobody, the null sender, stays nobody.
func (r *Rules) Sender(s string) string {
	if whole := s + "@" + r.Domain; s != "" && valid(whole) {
		return whole
	}
	return s
}

func valid(address string) bool {
	_, err := mail.ParseAddress(address)
	return err == nil
}

// Header is a client's header as it is to go out; the one that is given stays as it is.
func (r *Rules) Header(h header.Header, o Origin) header.Header {
	var out header.Header
	prefix := ""
	for _, f := range h {
		if f.Among(r.Remove) {
			continue
		}
		if strings.HasPrefix(strings.ToLower(f.Name()), "resent-") {
			prefix = "Resent-"
		}
		out = append(out, r.field(f, o.UTF8))
	}
	return complete(out, prefix, r.missing(out, prefix, o))
}

// missing are the fields that a message needs (RFC 5322, section 3.6). Of one that somebody
// has sent on they are those of the last who did: its own are its author's (section 3.6.6).
func (r *Rules) missing(h header.Header, prefix string, o Origin) []header.Field {
	var add []header.Field
	if h.Get(prefix+"From") == "" {
		from := o.From
		if from.IsNull() {
			from.Local = "MAILER-DAEMON"
		}
		if from.Domain == "" && !r.Bare {
			from.Domain = r.Domain
		}
		if !o.UTF8 {
			from = from.InASCII()
		}
		add = append(add, header.Make(prefix+"From", header.Named(o.Name, from)))
	}
	if h.Get(prefix+"Date") == "" {
		add = append(add, header.Make(prefix+"Date", o.At.Format("Mon, 2 Jan 2006 15:04:05 -0700")))
	}
	if h.Get(prefix+"Message-ID") == "" {
		add = append(add, header.Make(prefix+"Message-ID", "<"+o.ID+"@"+r.Domain+">"))
	}
	return add
}

// complete adds fields at the end of a header. Those of who sends a message on go before
// all others. A line that is no field ends the header for many programs: they go before it.
func complete(h header.Header, prefix string, add []header.Field) header.Header {
	if len(add) == 0 {
		return h
	}
	at := len(h)
	for i, f := range h {
		if prefix != "" || f.Name() == "" {
			at = i
			break
		}
	}
	out := append(header.Header{}, h[:at]...)
	return append(append(out, add...), h[at:]...)
}

// field is one with its bare names completed. It stays as it is where a new field could not
// have what is in it.
func (r *Rules) field(f header.Field, allowUTF8 bool) header.Field {
	if r.Bare || !header.HasAddresses(f.Name()) {
		return f
	}
	value := f.Value()
	var b strings.Builder
	done := 0
	for _, m := range header.Bare(value) {
		if valid(value[m.AddrStart:m.AddrEnd] + "@" + r.Domain) {
			b.WriteString(value[done:m.AddrEnd] + "@" + r.Domain)
			done = m.AddrEnd
		}
	}
	if done == 0 {
		return f
	}
	b.WriteString(value[done:])
	value = b.String()
	if !allowUTF8 && utf8.ValidString(value) {
		value = header.EncodeNames(value)
	}
	if !allowUTF8 && !ascii(value) || tooLong(value) {
		return f
	}
	return header.Field(string(f)[:strings.IndexByte(string(f), ':')+1] + value + "\r\n")
}

func ascii(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool { return r >= 0x80 })
}

// maxLine is the longest line of a message, without its end (RFC 5322, section 2.1.1); the
// name of the field stands in the first.
const maxLine = 998 - len("Resent-Reply-To:")

func tooLong(value string) bool {
	for line := range strings.Lines(value) {
		if len(line) > maxLine {
			return true
		}
	}
	return false
}
