package textfile

import (
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"
)

// hiddenFormula matches a formula after a semicolon. Where semicolons separate columns, as in much of Europe,
// it would start a new cell.
var hiddenFormula = regexp.MustCompile(`;([ "']*(?:[=+@|%＝＋－＠]|-[^)]))`)

// EscapeCell returns text on a single line, escaped so that a spreadsheet does not treat it as a formula.
func EscapeCell(text string) string {
	text = strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, text)
	if strings.Contains(text, ";") {
		text = hiddenFormula.ReplaceAllString(text, ";'$1")
	}
	if first, _ := utf8.DecodeRuneInString(strings.TrimLeft(text, " ")); strings.ContainsRune("=+-@|%＝＋－＠", first) {
		return "'" + text
	}
	return text
}
