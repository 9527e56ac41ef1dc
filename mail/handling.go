package mail

import "strings"

// Handling holds the per-recipient settings that rules and routers pass to transports and DSN generation
// (Exim's errors_to, headers_add, headers_remove, address_data and acl_m variables). Recipients that result
// from alias expansion inherit it.
type Handling struct {
	// ErrorsTo overrides the outgoing reverse-path, and therefore where bounces go. The null Address suppresses
	// bounces, and nil keeps the sender.
	ErrorsTo *Address `json:"Errors"`
	// Add lists header fields to add, each as "Name: value" without a final line ending.
	Add []string `json:"Add"`
	// Remove lists header fields to remove from the message as it was accepted. A trailing * is a wildcard,
	// and text between slashes is a regular expression (header.FieldMatcher).
	Remove []string `json:"Remove"`
	// Data is available to the transport's expressions as rcpt.data.
	Data string `json:"Data"`
	// Vars are the variables set by rules, available in expressions as vars.NAME.
	Vars Vars `json:"Vars"`
}

// Merge merges the settings of a later router into h. Its ErrorsTo, Data and variables override h's where set, and
// its header changes are appended.
func (h Handling) Merge(later Handling) Handling {
	if later.ErrorsTo != nil {
		h.ErrorsTo = later.ErrorsTo
	}
	if later.Data != "" {
		h.Data = later.Data
	}
	h.Add = concatLists(h.Add, later.Add)
	h.Remove = concatLists(h.Remove, later.Remove)
	h.Vars = h.Vars.Merge(later.Vars)
	return h
}

// concatLists concatenates a and b without modifying either.
func concatLists(a, b []string) []string {
	if len(a) == 0 {
		return b
	}
	return append(a[:len(a):len(a)], b...)
}

// IsZero reports whether nothing is set.
func (h Handling) IsZero() bool {
	return h.ErrorsTo == nil && len(h.Add) == 0 && len(h.Remove) == 0 && h.Data == "" && len(h.Vars) == 0
}

// Key returns a string that is equal for equal settings, and empty if nothing is set. All recipients of one
// transaction have the same key.
func (h Handling) Key() string {
	if h.IsZero() {
		return ""
	}
	var b strings.Builder
	if h.ErrorsTo != nil {
		b.WriteString("<" + h.ErrorsTo.String() + ">")
	}
	for _, list := range [][]string{h.Add, h.Remove, {h.Data}} {
		b.WriteByte(0)
		b.WriteString(strings.Join(list, "\n\x01"))
	}
	for _, v := range h.Vars {
		b.WriteString("\x00" + v.Name + "\x01" + v.Text)
	}
	return b.String()
}

// ReturnPath returns the outgoing reverse-path: ErrorsTo if it is set and the sender is not null, otherwise
// sender.
func (h Handling) ReturnPath(sender Address) Address {
	if h.ErrorsTo == nil || sender.IsNull() {
		// A DSN keeps its null reverse-path, so that it never bounces (RFC 5321, section 6.1).
		return sender
	}
	return *h.ErrorsTo
}

// TaintBase is the start of the Unicode private-use range used as taint markers. These replace ASCII characters
// from untrusted input, so that they have no special meaning to a parser.
const TaintBase = '\U000F0000'

// IsTaintMarker reports whether r is a taint marker.
func IsTaintMarker(r rune) bool { return r >= TaintBase && r < TaintBase+0x80 }

// Untaint replaces each taint marker in text with the ASCII character that it represents.
func Untaint(text string) string {
	if !strings.ContainsFunc(text, IsTaintMarker) {
		return text
	}
	return strings.Map(func(r rune) rune {
		if IsTaintMarker(r) {
			return r - TaintBase
		}
		return r
	}, text)
}
