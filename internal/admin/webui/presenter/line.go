package presenter

import (
	"fmt"
	"strings"
	"unicode"
)

// Line is a sentence in pieces.
type Line []Piece

// Piece is a part of a sentence that is of one kind.
type Piece struct {
	Text string
	Kind Kind
	// To is where a Link leads.
	To string
}

// Kind says whose words a piece has.
type Kind uint8

// The kinds. Only Words and Link have our own words.
const (
	Words  Kind = iota
	Name        // what strangers call themselves: addresses, hosts
	Strong      // the same, where the sentence is about it
	Reply       // what a server or a person has written
	Link        // our own words that lead elsewhere
	Anchor      // a stranger's name that leads elsewhere
)

// Of joins words with pieces. A string is our own words.
func Of(parts ...any) Line {
	var l Line
	for _, p := range parts {
		switch p := p.(type) {
		case string:
			l = append(l, Piece{Text: p})
		case Piece:
			l = append(l, p)
		case Line:
			l = append(l, p...)
		default:
			l = append(l, Piece{Text: fmt.Sprint(p)})
		}
	}
	return l
}

// Named is a name that somebody else chose.
func Named(text string) Piece { return Piece{Text: text, Kind: Name} }

// About is a name that the sentence is about.
func About(text string) Piece { return Piece{Text: text, Kind: Strong} }

// Quoted is what somebody else wrote.
func Quoted(text string) Piece { return Piece{Text: text, Kind: Reply} }

// To is our own words that lead to a page.
func To(url, text string) Piece { return Piece{Text: text, Kind: Link, To: url} }

// Leading is somebody else's name that leads to a page.
func Leading(url, text string) Piece { return Piece{Text: text, Kind: Anchor, To: url} }

// String is the line as plain text.
func (l Line) String() string {
	var b strings.Builder
	for _, p := range l {
		b.WriteString(Visible(p.Text))
	}
	return b.String()
}

// Empty reports whether nothing is said.
func (l Line) Empty() bool { return len(l) == 0 }

// Visible has characters that are not seen, or that turn others around, written as their
// numbers: a subject must not look like something else.
func Visible(text string) string {
	if !strings.ContainsFunc(text, hidden) {
		return text
	}
	var b strings.Builder
	for _, r := range text {
		switch {
		case r == '\n' || r == '\t' || r == '\r':
			b.WriteByte(' ')
		case hidden(r):
			fmt.Fprintf(&b, "‹%04X›", r)
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}

// hidden reports whether a character is not to be seen as it is. Joiners make up letters
// and pictures in many scripts, and stay.
func hidden(r rune) bool {
	const nonJoiner, joiner = '\u200c', '\u200d'
	if r == nonJoiner || r == joiner {
		return false
	}
	return unicode.IsControl(r) || unicode.Is(unicode.Cf, r) || unicode.Is(unicode.Co, r) ||
		r == '\u2028' || r == '\u2029' || r == '\u115f' || r == '\u1160' || r == '\u3164' || r == '\uffa0'
}

// list joins few with commas and "and", and counts the rest.
func list(most int, all []Piece) Line {
	var l Line
	for i, p := range all {
		switch {
		case i == most:
			return append(l, Piece{Text: " and " + Count(uint64(len(all)-most)) + " more"})
		case i > 0 && i == len(all)-1:
			l = append(l, Piece{Text: " and "})
		case i > 0:
			l = append(l, Piece{Text: ", "})
		}
		l = append(l, p)
	}
	return l
}
