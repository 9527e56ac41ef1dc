package textfile

import (
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"
)

// hiddenFormula is one behind a semicolon: where that divides columns, as in much of Europe, each is
// at the beginning of a cell.
var hiddenFormula = regexp.MustCompile(`;([ "']*(?:[=+@|%＝＋－＠]|-[^)]))`)

// Cell is a text on one line that a spreadsheet does not take for a formula.
func Cell(text string) string {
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
