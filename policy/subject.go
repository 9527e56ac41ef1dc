package policy

import (
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"quorumta/mail/header"
)

// DecodeSubject converts the value of a Subject field to the text that a mail client displays: unfolded, with its
// encoded words (RFC 2047) decoded, and in composed Unicode, as it is typed.
func DecodeSubject(value string) string {
	var lines []string
	for line := range strings.Lines(header.DecodeUnlabeled(value)) {
		lines = append(lines, strings.Trim(line, " \t\r\n"))
	}
	text := strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, header.DecodeWords(strings.Join(lines, " ")))
	return norm.NFC.String(strings.TrimSpace(text))
}

// subjectOf returns the value of message.subject. Repeated fields are joined, because mail clients disagree about
// which one to display.
func subjectOf(h header.Header) string {
	var subjects []string
	for _, f := range h.All("Subject") {
		if text := DecodeSubject(f.Value()); text != "" {
			subjects = append(subjects, text)
		}
	}
	return strings.Join(subjects, ", ")
}

// subjectFunction is the internal CEL function for decodeTestedSubject.
const subjectFunction = "@subject"

// decodeTestedSubject is like DecodeSubject, but returns plain ASCII unchanged.
func decodeTestedSubject(value string) string {
	if !strings.Contains(value, "=?") && !strings.ContainsFunc(value, func(r rune) bool { return r > unicode.MaxASCII }) {
		return value
	}
	return DecodeSubject(value)
}
