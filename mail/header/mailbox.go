package header

import "strings"

// Mailbox locates a mailbox in a field value (RFC 5322, section 3.4) by byte offsets. Start to End includes
// the display name, comments and angle brackets. AddrStart to AddrEnd covers only the address, which may
// itself contain comments and folding.
type Mailbox struct {
	Start, End         int
	AddrStart, AddrEnd int
}

// Address extracts the mailbox's address from value, without comments, folding or a trailing dot.
func (m Mailbox) Address(value string) string {
	return strings.TrimSuffix(stripComments(value[m.AddrStart:m.AddrEnd], ""), ".")
}

// Mailboxes returns the mailboxes in an address field such as From or To, in order and including group
// members. Anything that it cannot parse is treated as text.
func Mailboxes(value string) []Mailbox { return scanMailboxes(value, true) }

// scanMailboxes returns the mailboxes in value that have a domain or, if withDomain is false, those that lack one.
func scanMailboxes(value string, withDomain bool) []Mailbox {
	s := mailboxScanner{value: value, withDomain: withDomain}
	for s.offset < len(value) {
		s.step()
	}
	s.endMailbox()
	return s.found
}

// span is a byte range in a value. It is empty if start equals end.
type span struct{ start, end int }

// add extends the span to cover a later range.
func (s *span) add(start, end int) {
	if s.start == s.end {
		s.start = start
	}
	s.end = end
}

// mailboxScanner parses an address list in one pass. White space and comments belong to a mailbox only if they are
// inside it.
type mailboxScanner struct {
	value string
	// withDomain selects mailboxes with a domain, or those without.
	withDomain bool
	offset     int
	found      []Mailbox
	// mailbox is the current mailbox, inside is the text in its angle brackets, and trailing is the text after
	// them.
	mailbox, inside, trailing span
	state                     bracketState
}

// bracketState is the scanner's position relative to a mailbox's angle brackets.
type bracketState int

const (
	beforeBrackets bracketState = iota // no angle bracket seen yet
	inBrackets
	afterBrackets
)

// step consumes one token: a quoted string, a comment, a literal or a character.
func (s *mailboxScanner) step() {
	start := s.offset
	c := s.value[s.offset]
	s.offset++
	switch c {
	case ' ', '\t', '\r', '\n':
		return
	case '(':
		s.offset = skipComment(s.value, start)
		return
	case '"':
		s.offset = skipQuoted(s.value, start, '"')
	case '[':
		s.offset = skipQuoted(s.value, start, ']')
	case '<':
		if s.state == afterBrackets { // a comma is missing
			next := s.trailing
			s.trailing = span{}
			s.endMailbox()
			s.mailbox = next
		}
		if s.state == beforeBrackets {
			s.mailbox.add(start, s.offset)
			s.state = inBrackets
			return
		}
	case '>':
		if s.state == inBrackets {
			s.mailbox.add(start, s.offset)
			s.state = afterBrackets
			return
		}
	case ':':
		// A colon ends a group name (section 3.4). Inside <> it ends a source route.
		if s.state == beforeBrackets {
			s.mailbox = span{}
			return
		}
	case ',', ';':
		if s.state != inBrackets {
			s.endMailbox()
			return
		}
	}
	s.addToken(start, s.offset)
}

// addToken adds a token to the current mailbox.
func (s *mailboxScanner) addToken(start, end int) {
	switch s.state {
	case beforeBrackets:
		s.mailbox.add(start, end)
	case inBrackets:
		s.mailbox.add(start, end)
		s.inside.add(start, end)
	case afterBrackets:
		s.trailing.add(start, end)
	}
}

// endMailbox emits the current mailbox, if any, and starts the next.
func (s *mailboxScanner) endMailbox() {
	address := s.mailbox
	if s.state == afterBrackets {
		address = s.inside
	}
	trailing := s.trailing
	if trailing.end > trailing.start && !strings.Contains(s.value[trailing.start:trailing.end], "@") {
		s.mailbox.end = trailing.end
		trailing = span{}
	}
	s.emit(s.mailbox, address)
	s.emit(trailing, trailing)
	s.mailbox = span{}
	s.inside = span{}
	s.trailing = span{}
	s.state = beforeBrackets
}

// emit records a mailbox if its address is nonempty, and has or lacks a domain as s.domain requires.
func (s *mailboxScanner) emit(whole, address span) {
	if address.start < address.end && strings.Contains(s.value[address.start:address.end], "@") == s.withDomain {
		s.found = append(s.found, Mailbox{whole.start, whole.end, address.start, address.end})
	}
}

// skipQuoted returns the offset after the quoted string or literal that starts at i.
func skipQuoted(s string, i int, end byte) int {
	for i++; i < len(s); i++ {
		switch s[i] {
		case '\\':
			i++
		case end:
			return i + 1
		}
	}
	return len(s)
}

// skipComment returns the offset after the comment that starts at i. Comments nest (section 3.2.2).
func skipComment(s string, i int) int {
	depth := 0
	for ; i < len(s); i++ {
		switch s[i] {
		case '\\':
			i++
		case '(':
			depth++
		case ')':
			depth--
			if depth == 0 {
				return i + 1
			}
		}
	}
	return len(s)
}

// stripComments removes the comments from an address, and replaces unquoted white space with replacement.
func stripComments(s, replacement string) string {
	if !strings.ContainsAny(s, "( \t\r\n") {
		return s
	}
	var b strings.Builder
	for i := 0; i < len(s); {
		next := i + 1
		switch s[i] {
		case '"':
			next = skipQuoted(s, i, '"')
			b.WriteString(strings.ReplaceAll(s[i:next], "\r\n", ""))
		case '(':
			next = skipComment(s, i)
		case ' ', '\t', '\r', '\n':
			b.WriteString(replacement)
		default:
			b.WriteByte(s[i])
		}
		i = next
	}
	return b.String()
}
