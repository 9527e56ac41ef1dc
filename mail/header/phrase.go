package header

import (
	"strings"
	"unicode"

	"quorumta/internal/textutil"
	"quorumta/mail"
)

// FormatMailbox formats an address with an optional display name (RFC 5322, section 3.4).
func FormatMailbox(name string, a mail.Address) string {
	name = formatPhrase(name)
	if name == "" {
		return a.String()
	}
	return name + " <" + a.String() + ">"
}

// formatPhrase formats a display name in ASCII: unchanged, quoted, or as encoded words that contain no special
// characters such as commas (RFC 2047, section 5 (3)).
func formatPhrase(name string) string {
	name = strings.Join(strings.FieldsFunc(name, func(r rune) bool { return unicode.IsSpace(r) || unicode.IsControl(r) }), " ")
	switch {
	case !textutil.IsASCII(name):
		return encodeWords(name, 0)
	case strings.ContainsAny(name, `()<>[]:;@\,."`) || strings.Contains(name, "=?"):
		return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(name) + `"`
	}
	return name
}

// DisplayName returns the text of a malformed mailbox as a name for FormatMailbox: decoded, and without quotes, angle
// brackets and surrounding separators.
func DisplayName(text string) string {
	text = strings.NewReplacer(`\"`, "", `"`, "", "<", " ", ">", " ").Replace(DecodeUnlabeled(text))
	return strings.Trim(DecodeWords(text), " \t,;")
}

// addressFields is the set of fields that contain address lists.
var addressFields = map[string]bool{"from": true, "sender": true, "reply-to": true, "to": true, "cc": true, "bcc": true}

// HasAddresses reports whether the named field contains an address list, as From and Resent-To do.
func HasAddresses(name string) bool {
	return addressFields[strings.TrimPrefix(strings.ToLower(name), "resent-")]
}

// EncodeNames encodes the non-ASCII display names in an address list.
func EncodeNames(value string) string {
	if textutil.IsASCII(value) {
		return value
	}
	var b strings.Builder
	done := 0
	for _, m := range Mailboxes(value) {
		name, _, ok := strings.Cut(value[m.Start:m.AddrStart], "<")
		if !ok || textutil.IsASCII(name) {
			continue
		}
		name = strings.TrimSpace(name)
		if quoted, ok := strings.CutPrefix(name, `"`); ok {
			name = strings.NewReplacer(`\\`, `\`, `\`, "").Replace(strings.TrimSuffix(quoted, `"`))
		}
		b.WriteString(value[done:m.Start] + formatPhrase(name) + " <")
		done = m.AddrStart
	}
	return b.String() + value[done:]
}
