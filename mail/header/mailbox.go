package header

import "strings"

// Mailbox is where a mailbox stands in a field's value (RFC 5322, section
// 3.4), in octets: Start to End is all of it with its display name, comments
// and angle brackets, AddrStart to AddrEnd the address alone, which has
// comments and folding in it where people put them there.
type Mailbox struct {
	Start, End         int
	AddrStart, AddrEnd int
}

// Address is the mailbox's address in a value, without comments, folding and a dot at the end
// of its domain.
func (m Mailbox) Address(value string) string {
	return strings.TrimSuffix(bare(value[m.AddrStart:m.AddrEnd], ""), ".")
}

// Mailboxes finds the mailboxes in the value of a field such as From or To:
// those of groups too, in their order. It takes what it does not understand for
// text.
func Mailboxes(value string) []Mailbox { return mailboxes(value, true) }

func mailboxes(value string, domain bool) []Mailbox {
	s := scanner{value: value, domain: domain}
	for s.at < len(value) {
		s.step()
	}
	s.end()
	return s.found
}

// span is a piece of a value, in octets; empty where start is end.
type span struct{ start, end int }

// add has a piece reach over one that follows it.
func (s *span) add(start, end int) {
	if s.start == s.end {
		s.start = start
	}
	s.end = end
}

// scanner goes through a list of addresses once. White space and comments belong to a
// mailbox only where they stand within it.
type scanner struct {
	value string
	// domain is whether mailboxes with one are looked for, or those without.
	domain bool
	at     int
	found  []Mailbox
	// whole is the present mailbox, inside what stands in its angle brackets, and behind
	// what follows them.
	whole, inside, behind span
	state                 brackets
}

// brackets is where the scanner is in a mailbox.
type brackets int

const (
	before brackets = iota // no angle bracket was there yet
	within
	after
)

// step takes one token: a quoted string, a comment, a literal, or a character.
func (s *scanner) step() {
	start, c := s.at, s.value[s.at]
	s.at++
	switch c {
	case ' ', '\t', '\r', '\n':
		return
	case '(':
		s.at = skipComment(s.value, start)
		return
	case '"':
		s.at = skipQuoted(s.value, start, '"')
	case '[':
		s.at = skipQuoted(s.value, start, ']')
	case '<':
		if s.state == after { // a comma is missing
			next := s.behind
			s.behind = span{}
			s.end()
			s.whole = next
		}
		if s.state == before {
			s.whole.add(start, s.at)
			s.state = within
			return
		}
	case '>':
		if s.state == within {
			s.whole.add(start, s.at)
			s.state = after
			return
		}
	case ':':
		// The name of a group ends (section 3.4); within <> it is a route's.
		if s.state == before {
			s.whole = span{}
			return
		}
	case ',', ';':
		if s.state != within {
			s.end()
			return
		}
	}
	s.text(start, s.at)
}

// text notes a token of the present mailbox.
func (s *scanner) text(start, end int) {
	switch s.state {
	case before:
		s.whole.add(start, end)
	case within:
		s.whole.add(start, end)
		s.inside.add(start, end)
	case after:
		s.behind.add(start, end)
	}
}

// end notes the mailbox that ends here, if there is one, and begins the next.
func (s *scanner) end() {
	address := s.whole
	if s.state == after {
		address = s.inside
	}
	behind := s.behind
	if behind.end > behind.start && !strings.Contains(s.value[behind.start:behind.end], "@") {
		s.whole.end, behind = behind.end, span{}
	}
	s.note(s.whole, address)
	s.note(behind, behind)
	s.whole, s.inside, s.behind, s.state = span{}, span{}, span{}, before
}

// note adds a mailbox to those that were found, if it is one.
func (s *scanner) note(whole, address span) {
	if address.start < address.end && strings.Contains(s.value[address.start:address.end], "@") == s.domain {
		s.found = append(s.found, Mailbox{whole.start, whole.end, address.start, address.end})
	}
}

// skipQuoted is behind the quoted string or literal that begins at i.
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

// skipComment is behind the comment that begins at i; comments nest (section
// 3.2.2).
func skipComment(s string, i int) int {
	depth := 0
	for ; i < len(s); i++ {
		switch s[i] {
		case '\\':
			i++
		case '(':
			depth++
		case ')':
			if depth--; depth == 0 {
				return i + 1
			}
		}
	}
	return len(s)
}

// bare is an address without comments. Between stands for white space around its parts.
func bare(s, between string) string {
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
			b.WriteString(between)
		default:
			b.WriteByte(s[i])
		}
		i = next
	}
	return b.String()
}
