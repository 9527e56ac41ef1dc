package mail

import "strings"

// Handling is what rules and routers have said of a recipient for those who carry its
// mail and those who report about it (Exim's errors_to, headers_add,
// headers_remove, address_data and acl_m variables). What is said of a recipient that is
// replaced by others is said of those, too.
type Handling struct {
	// Errors is where failures are reported instead of to the sender, and the
	// reverse-path that the message goes out with; the null Address: nobody is
	// told. Nil: the sender's own.
	Errors *Address
	// Add are fields for the header, "Name: value" each, without a line end at
	// the end.
	Add []string
	// Remove are names of fields that are taken out of the header, of those that
	// the message was accepted with; a * at the end stands for any rest, and what is
	// between slashes is a pattern (header.Select).
	Remove []string
	// Data is for the transport: rcpt.data in its expressions.
	Data string
	// Vars are what rules have set: vars.NAME in expressions.
	Vars Vars
}

// And is what a router adds that has a recipient later: what it says of the
// address for errors, its data, and its variables count; its fields are added to the
// others.
func (h Handling) And(later Handling) Handling {
	if later.Errors != nil {
		h.Errors = later.Errors
	}
	if later.Data != "" {
		h.Data = later.Data
	}
	h.Add = join(h.Add, later.Add)
	h.Remove = join(h.Remove, later.Remove)
	h.Vars = h.Vars.And(later.Vars)
	return h
}

// join leaves both lists as they are.
func join(a, b []string) []string {
	if len(a) == 0 {
		return b
	}
	return append(a[:len(a):len(a)], b...)
}

// IsZero reports whether nothing was said.
func (h Handling) IsZero() bool {
	return h.Errors == nil && len(h.Add) == 0 && len(h.Remove) == 0 && h.Data == "" && len(h.Vars) == 0
}

// Key is the same for two that say the same, and "" where nothing was said:
// recipients of one transaction have the same.
func (h Handling) Key() string {
	if h.IsZero() {
		return ""
	}
	var b strings.Builder
	if h.Errors != nil {
		b.WriteString("<" + h.Errors.String() + ">")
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

// ReturnPath is the reverse-path that the message goes out with, and where
// failures are reported: the sender's, or what routers have said.
func (h Handling) ReturnPath(sender Address) Address {
	if h.Errors == nil || sender.IsNull() {
		// A report has no reverse-path, and gets none: whoever it cannot reach
		// is told nothing (RFC 5321, section 6.1).
		return sender
	}
	return *h.Errors
}

// Marks is where the private characters of Unicode begin that stand for those of ASCII in
// a text where these come from strangers, and must not mean anything to who reads it.
const Marks = '\U000F0000'

// Marked reports whether a character is such a private one.
func Marked(r rune) bool { return r >= Marks && r < Marks+0x80 }

// Unmarked is a text without marks, as people read it.
func Unmarked(text string) string {
	if !strings.ContainsFunc(text, Marked) {
		return text
	}
	return strings.Map(func(r rune) rune {
		if Marked(r) {
			return r - Marks
		}
		return r
	}, text)
}
