// Package submission completes the addresses and header of submitted mail, which local programs and mail
// clients leave to the server (RFC 6409, section 8). It must not be applied to relayed mail. Rules are
// read-only and safe for concurrent use.
package submission

import (
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"quorumta/internal/textutil"
	"quorumta/mail"
	"quorumta/mail/header"
)

// Rules configures how submitted mail is completed and which information is removed.
type Rules struct {
	// Domain is appended to unqualified addresses.
	Domain string
	// HideClient leaves the client out of our Received field.
	HideClient bool
	// Remove lists the header fields to remove. A name may end in *.
	Remove []string
	// LeaveUnqualified leaves unqualified addresses and a malformed From in the header for the next program to complete.
	LeaveUnqualified bool
	// EnvelopeOnly leaves the header as it is, apart from Remove. HeaderOnly leaves the envelope as it is.
	EnvelopeOnly, HeaderOnly bool
}

// BlindCopyFields returns the header fields that name blind recipients (RFC 5322, sections 3.6.3 and 3.6.6).
func BlindCopyFields() []string { return []string{"Bcc", "Resent-Bcc"} }

// Origin holds information about a message that is not in its content.
type Origin struct {
	// From is the envelope sender, and Name the display name or "".
	From mail.Address
	Name string
	// Recipients are the envelope recipients as the client gave them, with their domains.
	Recipients []mail.Address
	// ID is unique to the message.
	ID string
	At time.Time
	// UTF8 reports that the header may contain non-ASCII characters.
	UTF8 bool
}

// QualifyRecipient appends the domain to an unqualified envelope recipient, given without angle brackets. A bare
// "postmaster" is valid and unchanged (RFC 5321, section 4.5.1).
func (r *Rules) QualifyRecipient(s string) string {
	if isValidAddress(s) {
		return s
	}
	return r.QualifySender(s)
}

// QualifySender appends the domain to an unqualified envelope sender. The null sender is unchanged.
func (r *Rules) QualifySender(s string) string {
	if qualified := s + "@" + r.Domain; s != "" && !r.HeaderOnly && isValidAddress(qualified) {
		return qualified
	}
	return s
}

func isValidAddress(address string) bool {
	_, err := mail.ParseAddress(address)
	return err == nil
}

// CompleteHeader returns a copy of h with fields removed, From repaired, addresses qualified and missing fields added.
// Fields that a DKIM signature covers are not repaired, since that would break it.
func (r *Rules) CompleteHeader(h header.Header, o Origin) header.Header {
	if r.EnvelopeOnly {
		return slices.DeleteFunc(slices.Clone(h), func(f header.Field) bool { return f.HasAnyName(r.Remove) })
	}
	var out header.Header
	prefix := ""
	signed := signedNames(h)
	isRecipient := r.localRecipients(o)
	for _, f := range h {
		if f.HasAnyName(r.Remove) {
			continue
		}
		if strings.HasPrefix(strings.ToLower(f.Name()), "resent-") {
			prefix = "Resent-"
		}
		if !r.LeaveUnqualified && header.HasAddresses(f.Name()) && !signed[strings.ToLower(f.Name())] {
			if f.Is("From") {
				f = r.repairAuthor(f, o)
			}
			f = r.qualifyField(f, isRecipient, o.UTF8)
		}
		out = append(out, f)
	}
	return insertFields(out, prefix, r.missingFields(out, prefix, o))
}

// signedNames returns the lowercase names of the fields that the DKIM signatures in h cover (RFC 6376, section 3.5).
func signedNames(h header.Header) map[string]bool {
	names := map[string]bool{}
	for _, f := range h.All("DKIM-Signature") {
		for tag := range strings.SplitSeq(strings.Join(strings.Fields(f.Value()), ""), ";") {
			if list, ok := strings.CutPrefix(tag, "h="); ok {
				for name := range strings.SplitSeq(strings.ToLower(list), ":") {
					names[name] = true
				}
			}
		}
	}
	return names
}

// localRecipients returns a function that reports whether the envelope has a recipient with a given local part in r.Domain.
func (r *Rules) localRecipients(o Origin) func(local string) bool {
	var locals map[string]bool // few messages need it
	return func(local string) bool {
		if locals == nil {
			locals = map[string]bool{}
			for _, a := range o.Recipients {
				if strings.EqualFold(a.Domain, r.Domain) {
					locals[strings.ToLower(a.Local)] = true
				}
			}
		}
		return locals[strings.ToLower(local)]
	}
}

// missingFields returns the From, Date and Message-ID fields that h lacks (RFC 5322, section 3.6). A resent
// message gets the Resent- fields instead, because the others belong to its author (section 3.6.6).
func (r *Rules) missingFields(h header.Header, prefix string, o Origin) []header.Field {
	var missing []header.Field
	if h.Get(prefix+"From") == "" {
		missing = append(missing, header.NewField(prefix+"From", header.FormatMailbox(o.Name, r.defaultAuthor(o))))
	}
	if h.Get(prefix+"Date") == "" {
		missing = append(missing, header.NewField(prefix+"Date", o.At.Format("Mon, 2 Jan 2006 15:04:05 -0700")))
	}
	if h.Get(prefix+"Message-ID") == "" {
		missing = append(missing, header.NewField(prefix+"Message-ID", "<"+o.ID+"@"+r.Domain+">"))
	}
	return missing
}

// defaultAuthor returns the author of a message whose header names none: its envelope sender.
func (r *Rules) defaultAuthor(o Origin) mail.Address {
	from := o.From
	if from.IsNull() {
		from.Local = "MAILER-DAEMON"
	}
	if from.Domain == "" && !r.LeaveUnqualified {
		from.Domain = r.Domain
	}
	if !o.UTF8 {
		from = from.ToASCII()
	}
	return from
}

// insertFields adds Resent- fields at the start of the header, and other fields at the end. They go before any
// malformed line, which many programs treat as the end of the header. prefix is "Resent-" or "".
func insertFields(h header.Header, prefix string, added []header.Field) header.Header {
	if len(added) == 0 {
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
	return append(append(out, added...), h[at:]...)
}

// qualifyField appends the domain to the local accounts in f, but not to display names. It returns f unchanged if the
// result would be too long or would need UTF-8 that is not allowed.
func (r *Rules) qualifyField(f header.Field, isRecipient func(local string) bool, allowUTF8 bool) header.Field {
	value := f.Value()
	var b strings.Builder
	done := 0
	for _, m := range unqualifiedItems(value) {
		local := value[m.AddrStart:m.AddrEnd]
		if (m.kind == kindAccount || isRecipient(strings.Trim(local, `"`))) && isValidAddress(local+"@"+r.Domain) {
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
	if (!allowUTF8 && !textutil.IsASCII(value)) || hasOverlongLine(value) {
		return f
	}
	return header.Field(string(f)[:strings.IndexByte(string(f), ':')+1] + value + "\r\n")
}

// maxValueLineBytes is the line length limit without CRLF (RFC 5322, section 2.1.1), less space for the field name.
const maxValueLineBytes = 998 - len("Resent-Reply-To:")

func hasOverlongLine(value string) bool {
	for line := range strings.Lines(value) {
		if len(line) > maxValueLineBytes {
			return true
		}
	}
	return false
}
