package diagnose

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Syntax says what is wrong in an expression that does not parse, and where. Line and
// column, from 1 and from 0, are where the parser gave up, which says little: most
// mistakes are signs and words of other languages, and are looked for.
func Syntax(expr string, line, column int) Mistake {
	r := reader{expr: expr, failed: offset(expr, line, column)}
	for _, m := range token.FindAllStringSubmatchIndex(expr, -1) {
		if what := r.read(m); what != "" {
			return r.fault(m[0], what)
		}
	}
	switch {
	case len(r.open) > 0:
		at := r.open[len(r.open)-1]
		return r.fault(at, "the "+expr[at:at+1]+" is not closed")
	case strings.TrimSpace(expr[r.failed:]) == "":
		return r.fault(r.failed, "the expression is incomplete: something is missing at the end")
	}
	word := token.FindString(expr[r.failed:])
	return r.fault(r.failed, word+" is not expected here")
}

// token is a part of an expression. Its groups are: texts; IPv4 addresses and
// nets; numbers with separators; numbers and the words behind them; words;
// operators; all other signs. What stands in backticks is in none.
var token = regexp.MustCompile("(?s)`[^`\n]*`|" + `(r?"(?:\\.|[^"\\\n])*"|r?'(?:\\.|[^'\\\n])*')|(\d+(?:\.\d+){3}(?:/\d+)?)|(\d{1,3}(?:[,_']\d{3})+)\b|(\d+(?:\.\d+)?) ?([A-Za-z]+)\b|([A-Za-z_]\w*)|([=!<>&|~]+)|(\S)`)

// reader goes through an expression; failed is where the parser gave up, open the
// brackets that are open, last the token before this one.
type reader struct {
	expr   string
	failed int
	open   []int
	last   string
	// listed: the innermost bracket is no [, and follows "in".
	listed bool
}

// read is what is wrong with a token, "" for nothing.
func (r *reader) read(m []int) string {
	group := func(n int) string {
		if m[2*n] < 0 {
			return ""
		}
		return r.expr[m[2*n]:m[2*n+1]]
	}
	before := r.last
	r.last = r.expr[m[0]:m[1]]
	switch {
	case r.last[0] == '`' && len(r.last) > 1 && before != ".":
		return plainQuotes
	case group(1) != "":
		return badEscape(group(1))
	case group(2) != "":
		return `write an IP address as ip("` + group(2) + `"), or define a network under nets and test it with client.ip in nets.NAME`
	case group(3) != "" && r.failed > m[0] && r.failed < m[1]:
		return "numbers cannot contain separators: write " + strings.NewReplacer(",", "", "_", "", "'", "").Replace(group(3))
	case group(5) != "":
		if what := unit(group(4), group(5)); what != "" {
			return what
		}
		return r.word(group(5), "", m[1])
	case group(6) != "":
		return r.word(group(6), before, m[1])
	case group(7) != "":
		return signs[group(7)]
	case group(8) != "":
		return r.sign(group(8), m[0], before)
	}
	return ""
}

// signs are operators of other languages.
var signs = map[string]string{
	"=": "use == to test for equality", "===": "use == to test for equality", "!==": `use != for "not equal"`, "<>": `use != for "not equal"`,
	"=~": matching, "~": matching, "!~": matching, "&": `use && for "and"`, "|": `use || for "or"`, "=>": `use >= for "at least"`, "=<": `use <= for "at most"`,
}

const matching = `use TEXT.matches("…") to match a regular expression`

// words are those that mean something between two values, in other languages.
var words = map[string]string{
	"and": `use && for "and"`, "or": `use || for "or"`, "xor": `use != between two conditions for "exclusive or"`, "is": "use == to test for equality", "eq": "use == to test for equality", "ne": `use != for "not equal"`,
	"like": matching, "matches": matching, "regex": matching, "contains": `write TEXT.contains("…")`, "startswith": `write TEXT.startsWith("…")`, "endswith": `write TEXT.endsWith("…")`,
	"if": `write the condition without the word "if"`, "then": "write a conditional value as CONDITION ? A : B", "else": "write a conditional value as CONDITION ? A : B",
}

// word is what is wrong with a word, which ends at an index.
func (r *reader) word(word, before string, end int) string {
	low := strings.ToLower(word)
	if before == "." {
		if low == "in" {
			return `"in" is an operator, not a method: write VALUE in LIST`
		}
		return ""
	}
	if low != "not" {
		return words[low]
	}
	if next := strings.Fields(r.expr[end:]); len(next) > 0 && strings.EqualFold(next[0], "in") {
		return `write "not in" as !(VALUE in LIST)`
	}
	return notIs
}

const plainQuotes = `use straight quotes around strings: "…" or '…'`

const notIs = `use ! for "not", as in !(CONDITION)`

// sign is what is wrong with a sign at an index.
func (r *reader) sign(sign string, at int, before string) string {
	switch sign {
	case "(", "[", "{":
		r.open = append(r.open, at)
		r.listed = before == "in" && sign != "["
	case ")", "]", "}":
		if len(r.open) == 0 || strings.IndexByte("([{", r.expr[r.open[len(r.open)-1]]) != strings.Index(")]}", sign) {
			return "the " + sign + " has no matching opening bracket"
		}
		r.open, r.listed = r.open[:len(r.open)-1], false
	case ",":
		if r.listed {
			return `write a list with square brackets: ["…", "…"]`
		}
	case `"`, "'":
		return "the closing quote is missing"
	case "“", "”", "„", "‘", "’", "«", "»", "`":
		return plainQuotes
	case "$":
		if strings.HasPrefix(r.expr[at:], "${") {
			return "do not use ${…} inside an expression: write " + strings.TrimSpace(strings.SplitN(r.expr[at+2:], "}", 2)[0])
		}
		return sign + " is not valid here: remove it"
	case "@", "#", ";", `\`:
		return sign + " is not valid here: remove it"
	}
	return ""
}

// unit says how a number is written that has a unit of size or time.
func unit(number, unit string) string {
	n, err := strconv.ParseFloat(number, 64)
	if err != nil {
		return ""
	}
	low := strings.ToLower(unit)
	thousand := 1000.0
	if strings.HasSuffix(low, "ib") {
		thousand = 1024
	}
	if power := strings.IndexByte("kmgt", low[0]); power >= 0 && slices.Contains([]string{"", "b", "ib"}, low[1:]) && unit != "m" {
		for range power + 1 {
			n *= thousand
		}
		return fmt.Sprintf("numbers cannot have a size unit: write %.0f", n)
	}
	if hours := days[low]; hours > 0 {
		return fmt.Sprintf(`write a duration as duration("%gh")`, n*hours)
	}
	if unit := times[low]; unit != "" {
		return fmt.Sprintf(`write a duration as duration("%g%s")`, n, unit)
	}
	return ""
}

// days are units of time that a duration does not have, in hours; times those that
// it has, by what people write.
var (
	days  = map[string]float64{"d": 24, "day": 24, "days": 24, "w": 168, "week": 168, "weeks": 168}
	times = map[string]string{
		"ms": "ms", "s": "s", "sec": "s", "second": "s", "seconds": "s", "m": "m", "min": "m", "minute": "m", "minutes": "m", "h": "h", "hour": "h", "hours": "h",
	}
)

// badEscape finds a backslash that means nothing in a text.
func badEscape(text string) string {
	if text[0] == 'r' {
		return ""
	}
	for i := 1; i+1 < len(text); i++ {
		if text[i] != '\\' {
			continue
		}
		if i++; !strings.ContainsRune("abfnrtv\\?\"'`xXuU01234567", rune(text[i])) {
			return `\` + text[i:i+1] + " is not a valid escape sequence: use the raw string r" + text
		}
	}
	return ""
}

// offset is the index in bytes of a line, from 1, and a column, from 0, in code
// points.
func offset(expr string, line, column int) int {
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

// fault is one at an index.
func (r *reader) fault(at int, what string) Mistake {
	before := r.expr[:at]
	return Mistake{strings.Count(before, "\n") + 1, utf8.RuneCountInString(before[strings.LastIndexByte(before, '\n')+1:]) + 1, what}
}
