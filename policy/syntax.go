package policy

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// diagnoseSyntax explains why an expression does not parse. line (from 1) and column (from 0) are where the parser
// failed, which is often unhelpful. Most errors are operators and keywords from other languages, so diagnoseSyntax
// looks for those first.
func diagnoseSyntax(expr string, line, column int) diagnostic {
	r := syntaxChecker{expr: expr, errorOffset: byteOffset(expr, line, column)}
	for _, m := range tokenPattern.FindAllStringSubmatchIndex(expr, -1) {
		if message := r.checkToken(m); message != "" {
			return r.diagnosticAt(m[0], message)
		}
	}
	switch {
	case len(r.openBrackets) > 0:
		at := r.openBrackets[len(r.openBrackets)-1]
		return r.diagnosticAt(at, "the "+expr[at:at+1]+" is not closed")
	case strings.TrimSpace(expr[r.errorOffset:]) == "":
		return r.diagnosticAt(r.errorOffset, "the expression is incomplete: something is missing at the end")
	}
	word := tokenPattern.FindString(expr[r.errorOffset:])
	return r.diagnosticAt(r.errorOffset, word+" is not expected here")
}

// tokenPattern matches one token. Its groups are: strings; IPv4 addresses and networks; numbers with separators; a
// number and the word after it; words; operators; any other character. Text in backticks is in no group.
var tokenPattern = regexp.MustCompile("(?s)`[^`\n]*`|" + `(r?"(?:\\.|[^"\\\n])*"|r?'(?:\\.|[^'\\\n])*')|(\d+(?:\.\d+){3}(?:/\d+)?)|(\d{1,3}(?:[,_']\d{3})+)\b|(\d+(?:\.\d+)?) ?([A-Za-z]+)\b|([A-Za-z_]\w*)|([=!<>&|~]+)|(\S)`)

// syntaxChecker checks the tokens of an expression in order. failed is the offset at which the parser failed, open
// holds the offsets of unclosed brackets, and last is the most recent token.
type syntaxChecker struct {
	expr          string
	errorOffset   int
	openBrackets  []int
	previousToken string
	// inMalformedList reports that the innermost bracket follows "in" and is not [.
	inMalformedList bool
}

// checkToken describes the error in the token with submatch indexes m, or returns "". It also records the token as
// s.previousToken.
func (s *syntaxChecker) checkToken(m []int) string {
	group := func(n int) string {
		if m[2*n] < 0 {
			return ""
		}
		return s.expr[m[2*n]:m[2*n+1]]
	}
	precedingToken := s.previousToken
	s.previousToken = s.expr[m[0]:m[1]]
	switch {
	case s.previousToken[0] == '`' && len(s.previousToken) > 1 && precedingToken != ".":
		return straightQuotesHint
	case group(1) != "": // a string
		return describeBadEscape(group(1))
	case group(2) != "": // an IPv4 address or network
		return `write an IP address as ip("` + group(2) + `"), or define a network under nets and test it with client.ip in nets.NAME`
	case group(3) != "" && s.errorOffset > m[0] && s.errorOffset < m[1]: // a number with separators
		return "numbers cannot contain separators: write " + strings.NewReplacer(",", "", "_", "", "'", "").Replace(group(3))
	case group(5) != "": // a word after the number in group 4
		if message := unitHint(group(4), group(5)); message != "" {
			return message
		}
		return s.checkWord(group(5), "", m[1])
	case group(6) != "": // a word
		return s.checkWord(group(6), precedingToken, m[1])
	case group(7) != "": // an operator
		return operatorHints[group(7)]
	case group(8) != "": // any other character
		return s.checkPunctuation(group(8), m[0], precedingToken)
	}
	return ""
}

// operatorHints maps operators from other languages to advice.
var operatorHints = map[string]string{
	"=": "use == to test for equality", "===": "use == to test for equality", "!==": `use != for "not equal"`, "<>": `use != for "not equal"`,
	"=~": regexpHint, "~": regexpHint, "!~": regexpHint, "&": `use && for "and"`,
	"|": `use || for "or"`, "=>": `use >= for "at least"`, "=<": `use <= for "at most"`,
}

const regexpHint = `use TEXT.matches("…") to match a regular expression`

// keywordHints maps keywords from other languages to advice.
var keywordHints = map[string]string{
	"and": `use && for "and"`, "or": `use || for "or"`, "xor": `use != between two conditions for "exclusive or"`,
	"is": "use == to test for equality", "eq": "use == to test for equality", "ne": `use != for "not equal"`,
	"like": regexpHint, "matches": regexpHint, "regex": regexpHint, "contains": `write TEXT.contains("…")`,
	"startswith": `write TEXT.startsWith("…")`, "endswith": `write TEXT.endsWith("…")`,
	"if":   `write the condition without the word "if"`,
	"then": "write a conditional value as CONDITION ? A : B", "else": "write a conditional value as CONDITION ? A : B",
}

// checkWord describes the error in the word that ends at offset end, or returns "".
func (s *syntaxChecker) checkWord(word, before string, end int) string {
	lowercase := strings.ToLower(word)
	if before == "." {
		if lowercase == "in" {
			return `"in" is an operator, not a method: write VALUE in LIST`
		}
		return ""
	}
	if lowercase != "not" {
		return keywordHints[lowercase]
	}
	if next := strings.Fields(s.expr[end:]); len(next) > 0 && strings.EqualFold(next[0], "in") {
		return `write "not in" as !(VALUE in LIST)`
	}
	return negationHint
}

const straightQuotesHint = `use straight quotes around strings: "…" or '…'`

const negationHint = `use ! for "not", as in !(CONDITION)`

// checkPunctuation tracks brackets and describes the error in the character at offset at, or returns "". before is
// the preceding token.
func (s *syntaxChecker) checkPunctuation(sign string, at int, before string) string {
	switch sign {
	case "(", "[", "{":
		s.openBrackets = append(s.openBrackets, at)
		s.inMalformedList = before == "in" && sign != "["
	case ")", "]", "}":
		if len(s.openBrackets) == 0 || strings.IndexByte("([{", s.expr[s.openBrackets[len(s.openBrackets)-1]]) != strings.Index(")]}", sign) {
			return "the " + sign + " has no matching opening bracket"
		}
		s.openBrackets = s.openBrackets[:len(s.openBrackets)-1]
		s.inMalformedList = false
	case ",":
		if s.inMalformedList {
			return `write a list with square brackets: ["…", "…"]`
		}
	case `"`, "'":
		return "the closing quote is missing"
	case "“", "”", "„", "‘", "’", "«", "»", "`":
		return straightQuotesHint
	case "$":
		if strings.HasPrefix(s.expr[at:], "${") {
			return "do not use ${…} inside an expression: write " + strings.TrimSpace(strings.SplitN(s.expr[at+2:], "}", 2)[0])
		}
		return sign + " is not valid here: remove it"
	case "@", "#", ";", `\`:
		return sign + " is not valid here: remove it"
	}
	return ""
}

// unitHint explains how to write a number that has a size or time unit. It returns "" for other suffixes.
func unitHint(number, unit string) string {
	n, err := strconv.ParseFloat(number, 64)
	if err != nil {
		return ""
	}
	lowercase := strings.ToLower(unit)
	base := 1000.0
	if strings.HasSuffix(lowercase, "ib") {
		base = 1024
	}
	// A lowercase "m" means minutes, not megabytes.
	if power := strings.IndexByte("kmgt", lowercase[0]); power >= 0 && slices.Contains([]string{"", "b", "ib"}, lowercase[1:]) && unit != "m" {
		for range power + 1 {
			n *= base
		}
		return fmt.Sprintf("numbers cannot have a size unit: write %.0f", n)
	}
	if hours := hoursByUnit[lowercase]; hours > 0 {
		return fmt.Sprintf(`write a duration as duration("%gh")`, n*hours)
	}
	if unit := durationUnits[lowercase]; unit != "" {
		return fmt.Sprintf(`write a duration as duration("%g%s")`, n, unit)
	}
	return ""
}

// hoursByUnit maps time units that CEL durations lack to hours. times maps common spellings to the units that
// durations have.
var (
	hoursByUnit   = map[string]float64{"d": 24, "day": 24, "days": 24, "w": 168, "week": 168, "weeks": 168}
	durationUnits = map[string]string{
		"ms": "ms", "s": "s", "sec": "s", "second": "s", "seconds": "s", "m": "m",
		"min": "m", "minute": "m", "minutes": "m", "h": "h", "hour": "h", "hours": "h",
	}
)

// describeBadEscape describes the first invalid escape sequence in a string literal, or returns "".
func describeBadEscape(text string) string {
	if text[0] == 'r' {
		return ""
	}
	for i := 1; i+1 < len(text); i++ {
		if text[i] != '\\' {
			continue
		}
		i++
		if !strings.ContainsRune("abfnrtv\\?\"'`xXuU01234567", rune(text[i])) {
			return `\` + text[i:i+1] + " is not a valid escape sequence: use the raw string r" + text
		}
	}
	return ""
}

// byteOffset converts a line (from 1) and a column (from 0, in code points) to a byte offset.
func byteOffset(expr string, line, column int) int {
	at := 0
	for ; line > 1; line-- {
		at += strings.IndexByte(expr[at:], '\n') + 1
	}
	for ; column > 0 && at < len(expr); column-- {
		_, size := utf8.DecodeRuneInString(expr[at:])
		at += size
	}
	return at
}

// diagnosticAt returns a diagnostic at the given byte offset.
func (s *syntaxChecker) diagnosticAt(at int, message string) diagnostic {
	before := s.expr[:at]
	return diagnostic{
		Line: strings.Count(before, "\n") + 1, Column: utf8.RuneCountInString(before[strings.LastIndexByte(before, '\n')+1:]) + 1, Message: message,
	}
}
