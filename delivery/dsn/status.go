package dsn

import (
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"time"

	"quorumta/internal/textutil"
	"quorumta/mail"
	"quorumta/queue/event"
)

// statusPart returns the content of the message/delivery-status part (RFC 3464, section 2.1).
func (r *report) statusPart(d detailLevel) []byte {
	w := &writer{ascii: !r.utf8}
	w.writeField("Original-Envelope-Id", r.m.Accepted.Envelope.EnvID)
	w.writeField("Reporting-MTA", "dns; "+r.Hostname)
	w.writeField("Arrival-Date", r.m.At.UTC().Format(dateFormat))
	if released := r.m.ReleaseTime(); released.After(r.m.At) {
		w.writeField("Future-Release-Request", "until; "+released.UTC().Format(time.RFC3339)) // RFC 4865
	}
	if by := r.m.Accepted.Envelope.DeliverBy; !by.IsZero() {
		w.writeField("Deliver-By-Date", by.At.UTC().Format(dateFormat)) // RFC 2852, section 5
	}
	w.writeField("X-Quorumta-Id", string(r.m.Accepted.ID))
	for _, s := range r.rcpts {
		w.writeLine("")
		r.writeRecipientFields(w, s, d)
	}
	return w.Bytes()
}

// writeRecipientFields writes the per-recipient status fields for s.
func (r *report) writeRecipientFields(w *writer, s Status, d detailLevel) {
	to := &r.m.Recipients[s.Recipient]
	if d.optionalFields {
		w.writeField("Original-Recipient", r.originalRecipient(to.Original))
	}
	final := r.encodeAddress(to.Address)
	w.writeField("Final-Recipient", addressType(final)+"; "+final.String())
	w.writeField("Action", string(s.Action))
	w.writeField("Status", s.code())
	if !d.optionalFields {
		return
	}
	if s.Host != "" && s.Reply.Code != 0 {
		w.writeField("Remote-MTA", "dns; "+bracketIP(s.Host))
	}
	if text := s.diagnostic(); text != "" && d.maxDiagnosticBytes > 0 {
		// Only a remote server's reply has the type smtp (section 2.3.6).
		kind := "X-Quorumta; "
		if s.Host != "" && s.Reply.Code != 0 {
			kind = "smtp; "
		}
		w.writeField("Diagnostic-Code", kind+sanitize(text, w.ascii, d.maxDiagnosticBytes))
	}
	w.writeDate("Last-Attempt-Date", s.LastAttempt)
	if s.Action == Delayed {
		w.writeDate("Will-Retry-Until", s.RetryUntil)
	}
}

// writeDate writes a date field, unless t is zero.
func (w *writer) writeDate(name string, t time.Time) {
	if !t.IsZero() {
		w.writeField(name, t.UTC().Format(dateFormat))
	}
}

// originalRecipient formats an ORCPT value ("type;address") for the Original-Recipient field, with the space
// used in the examples of RFC 3464. Without SMTPUTF8 the address is encoded in ASCII (RFC 6533, section 4).
func (r *report) originalRecipient(orcpt string) string {
	kind, address, ok := strings.Cut(orcpt, ";")
	if !ok {
		return ""
	}
	if !r.utf8 && !textutil.IsASCII([]byte(address)) {
		return "utf-8; " + mail.EncodeUTF8XText(address)
	}
	return kind + "; " + address
}

// addressType returns "rfc822" for an ASCII address and "utf-8" otherwise (RFC 6533, section 3).
func addressType(a mail.Address) string {
	if a.IsASCII() {
		return "rfc822"
	}
	return "utf-8"
}

// bracketIP returns host in brackets if it is an IP address, and unchanged otherwise.
func bracketIP(host string) string {
	if _, err := netip.ParseAddr(host); err == nil {
		return "[" + host + "]"
	}
	return host
}

// diagnostic returns the reply on one line, or the local error text if there was no reply.
func (s Status) diagnostic() string {
	if s.Reply.Code == 0 {
		return s.Reply.Text
	}
	return s.Reply.String()
}

var enhancedPattern = regexp.MustCompile(`^[245]\.\d{1,3}\.\d{1,3}$`)

// code returns the RFC 3463 status code: the server's enhanced code if its class matches the reply, or else
// one derived from the result.
func (s Status) code() string {
	if s.Code != "" {
		return s.Code
	}
	enhanced := s.Reply.Enhanced
	switch s.Action {
	case Delivered, Relayed, Expanded:
		if enhancedPattern.MatchString(enhanced) && enhanced[0] == '2' {
			return enhanced
		}
		return "2.0.0"
	}
	switch {
	case s.Overdue && s.Action == Delayed:
		return "4.4.7" // RFC 2852, section 4.1.3
	case s.Overdue:
		return "5.4.7" // RFC 2852, section 4.1.2
	}
	class := s.Reply.Code / 100
	if class == 4 || class == 5 {
		if enhancedPattern.MatchString(enhanced) && int(enhanced[0]-'0') == class {
			return enhanced
		}
		return fmt.Sprintf("%d.0.0", class)
	}
	// 4.4.7 means "delivery time expired".
	if s.Expired {
		return "4.4.7"
	}
	class = 5
	if s.Action == Delayed {
		class = 4
	}
	return fmt.Sprintf("%d.%s", class, statusSubcode(s.Error))
}

// statusSubcode returns the "subject.detail" part of the status code for a failure without a reply (RFC 3463,
// sections 3.5 and 3.8).
func statusSubcode(kind event.ErrorKind) string {
	switch kind {
	case event.ErrorConnect, event.ErrorRefused, event.ErrorConnectTimeout:
		return "4.1" // no answer from host
	case event.ErrorTimeout, event.ErrorLost:
		return "4.2" // bad connection
	case event.ErrorRouting:
		return "4.4" // unable to route
	case event.ErrorAuth:
		return "7.8" // authentication credentials invalid (RFC 4954, section 6)
	case event.ErrorQuota:
		return "2.2" // mailbox full
	case event.ErrorTLS, event.ErrorTLSRequired:
		return "7.5" // cryptographic failure
	case event.ErrorInternal:
		return "3.0" // mail system
	}
	return "0.0"
}
