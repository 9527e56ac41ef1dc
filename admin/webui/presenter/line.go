package presenter

import (
	"fmt"
	"strings"
	"unicode"
)

// Line is a sentence made of trusted and untrusted pieces.
type Line []Piece

// Piece is a part of a Line that is of one kind.
type Piece struct {
	Text string `json:"Text"`
	Kind Kind   `json:"Kind"`
	// To is the target of a Link or Anchor.
	To string `json:"To"`
}

// Kind says where a piece's text comes from and how it is displayed.
type Kind uint8

// The kinds. Only Plain and Link hold our own text.
const (
	Plain      Kind = iota
	Name            // an untrusted name, such as an address or host
	Strong          // an untrusted name, emphasized
	Reply           // quoted text from a server or a person
	Link            // our own text as a link
	Anchor          // an untrusted name as a link
	Diagnostic      // a node's error or note, which may contain untrusted names and commands
)

// NewLine concatenates strings, pieces and lines into a Line. Strings and other values count as trusted text.
func NewLine(parts ...any) Line {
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

// Untrusted returns a piece for an untrusted name.
func Untrusted(text string) Piece { return Piece{Text: text, Kind: Name} }

// DiagnosticText returns a piece for a node's error or note.
func DiagnosticText(text string) Piece { return Piece{Text: text, Kind: Diagnostic} }

// Emphasized returns a piece for an untrusted name that is emphasized.
func Emphasized(text string) Piece { return Piece{Text: text, Kind: Strong} }

// Quoted returns a piece for untrusted text that is shown as a quotation.
func Quoted(text string) Piece { return Piece{Text: text, Kind: Reply} }

// TextLink returns a link with trusted text.
func TextLink(url, text string) Piece { return Piece{Text: text, Kind: Link, To: url} }

// NameLink returns a link whose text is an untrusted name.
func NameLink(url, text string) Piece { return Piece{Text: text, Kind: Anchor, To: url} }

// String returns the line as plain text.
func (l Line) String() string {
	var b strings.Builder
	for _, p := range l {
		b.WriteString(RevealHidden(p.Text))
	}
	return b.String()
}

// RevealHidden replaces invisible and bidirectional control characters with their code points, so that untrusted
// text cannot disguise itself. Tabs and line breaks become spaces.
func RevealHidden(text string) string {
	if !strings.ContainsFunc(text, isHidden) {
		return text
	}
	var b strings.Builder
	for _, r := range text {
		switch {
		case r == '\n' || r == '\t' || r == '\r':
			b.WriteByte(' ')
		case isHidden(r):
			fmt.Fprintf(&b, "‹%04X›", r)
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}

// isHidden reports whether r is an invisible, control or private-use character. Joiners are allowed, because
// many scripts and emoji need them.
func isHidden(r rune) bool {
	const nonJoiner, joiner = '\u200c', '\u200d'
	if r == nonJoiner || r == joiner {
		return false
	}
	// The listed characters are the line and paragraph separators and the Hangul fillers.
	return unicode.IsControl(r) || unicode.Is(unicode.Cf, r) || unicode.Is(unicode.Co, r) ||
		r == '\u2028' || r == '\u2029' || r == '\u115f' || r == '\u1160' || r == '\u3164' || r == '\uffa0'
}

// joinList joins pieces with commas and "and". Those beyond the limit are summarized as "and N more".
func joinList(limit int, all []Piece) Line {
	var l Line
	for i, p := range all {
		switch {
		case i == limit:
			return append(l, Piece{Text: " and " + FormatCount(uint64(len(all)-limit)) + " more"})
		case i > 0 && i == len(all)-1:
			l = append(l, Piece{Text: " and "})
		case i > 0:
			l = append(l, Piece{Text: ", "})
		}
		l = append(l, p)
	}
	return l
}
