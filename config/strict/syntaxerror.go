package strict

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"sort"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"quorumta/internal/lazyregexp"
)

// SyntaxError is a YAML syntax error with its position and a hint.
type SyntaxError struct {
	Position
	Message, Hint string
}

// FindSyntaxError diagnoses the YAML library's error for text. The library reports the line where it gave up or
// where the enclosing construct began, but users need the line that contains the mistake.
func FindSyntaxError(text []byte, err error) SyntaxError {
	if m := yamlAnchor.FindStringSubmatch(err.Error()); m != nil {
		before, _, _ := bytes.Cut(text, []byte("*"+m[1]))
		line := bytes.Count(before, []byte("\n")) + 1
		return SyntaxError{
			Position{Line: line, Column: len(before) - bytes.LastIndexByte(before, '\n')},
			"*" + m[1] + " is read as a reference to an undefined YAML anchor", quoteHint,
		}
	}
	s := syntaxDiagnoser{lines: strings.Split(strings.ReplaceAll(string(text), "\r\n", "\n"), "\n")}
	message := strings.TrimPrefix(err.Error(), "yaml: ")
	if m := yamlLine.FindStringSubmatch(err.Error()); m != nil {
		named, _ := strconv.Atoi(m[1])
		s.searchStart = max(named-2, 0)
		message = message[len(m[0])-len("yaml: "):]
	}
	s.errorLine = s.firstBadLine(err)
	s.searchStart = min(s.searchStart, s.errorLine)
	found := s.diagnose(message)
	if pasted, ok := s.findTypographicCharacter(found.Line - 1); ok {
		return pasted
	}
	return found
}

// diagnose returns the most likely cause of the library's error message.
func (s *syntaxDiagnoser) diagnose(message string) SyntaxError {
	for _, find := range []func(string) (SyntaxError, bool){
		s.findTabIndent, s.findBracketedHost, s.findReservedCharacter, s.findBadEscape,
		s.findBracketError, s.findQuoteError, s.findColonError, s.findIndentError,
	} {
		if m, ok := find(message); ok {
			return m
		}
	}
	return SyntaxError{Position{Line: s.errorLine + 1, Column: 1}, message, quoteHint}
}

// quoteHint is the default hint, because missing quotes are the most common cause.
const quoteHint = `quote any value that contains ": " or starts with one of * & ! % @ [ {`

// Patterns for the library's errors: those with a line number, and those about an unknown anchor.
var (
	yamlLine   = lazyregexp.New(`^yaml: line (\d+): `)
	yamlAnchor = lazyregexp.New(`^yaml: unknown anchor '(.*)' referenced`)
)

// syntaxDiagnoser is a text with a YAML syntax error. at is the first line that triggers the error, and from is the
// line at which the search for the enclosing construct starts. Both are zero-based.
type syntaxDiagnoser struct {
	lines                  []string
	searchStart, errorLine int
}

// firstBadLine returns the first line at which the text so far produces the same error as the whole text. This
// works because the library stops reading at the error.
func (s *syntaxDiagnoser) firstBadLine(fullTextErr error) int {
	n := sort.Search(len(s.lines), func(n int) bool {
		var doc yaml.Node
		err := yaml.NewDecoder(strings.NewReader(strings.Join(s.lines[:n+1], "\n") + "\n")).Decode(&doc)
		return err != nil && !errors.Is(err, io.EOF) && err.Error() == fullTextErr.Error()
	})
	return min(n, len(s.lines)-1)
}

// syntaxErrorAt returns a SyntaxError at a zero-based line and byte index, and true.
func syntaxErrorAt(line, index int, message, hint string) (SyntaxError, bool) {
	return SyntaxError{Position{Line: line + 1, Column: index + 1}, message, hint}, true
}

// findTabIndent detects a line that is indented with a tab.
func (s *syntaxDiagnoser) findTabIndent(string) (SyntaxError, bool) {
	line := s.lines[s.errorLine]
	if i := strings.IndexByte(line, '\t'); i >= 0 && strings.TrimSpace(line[:i]) == "" {
		return syntaxErrorAt(s.errorLine, i, "the line is indented with a tab", "use spaces instead")
	}
	return SyntaxError{}, false
}

// reservedStart matches an unquoted value that starts with a character reserved by YAML.
var reservedStart = lazyregexp.New("(?:^\\s*|[:\\-,\\[{]\\s+|[\\[{,])([@`%*&])")

// findReservedCharacter detects an unquoted value that starts with a character reserved by YAML.
func (s *syntaxDiagnoser) findReservedCharacter(message string) (SyntaxError, bool) {
	if !strings.Contains(message, "cannot start any token") && !strings.Contains(message, "alphabetic or numeric") {
		return SyntaxError{}, false
	}
	m := reservedStart.FindStringSubmatchIndex(s.lines[s.errorLine])
	if m == nil {
		return SyntaxError{}, false
	}
	return syntaxErrorAt(s.errorLine, m[2],
		"a value that starts with "+s.lines[s.errorLine][m[2]:m[3]]+" must be quoted", "write '"+s.lines[s.errorLine][m[2]:m[3]]+"…'")
}

// findBadEscape detects an invalid escape sequence in double quotes.
func (s *syntaxDiagnoser) findBadEscape(message string) (SyntaxError, bool) {
	if !strings.Contains(message, "escape") && !strings.Contains(message, "hexdecimal") {
		return SyntaxError{}, false
	}
	for i, line := 0, s.lines[s.errorLine]; i+1 < len(line); i++ {
		if line[i] != '\\' {
			continue
		}
		i++
		if !strings.ContainsRune("0abt\tnvfre \"'/\\N_LP", rune(line[i])) {
			return syntaxErrorAt(s.errorLine, i-1, `\`+line[i:i+1]+" is not a valid escape sequence in double quotes",
				`use single quotes, or write \\ for a backslash`)
		}
	}
	return SyntaxError{}, false
}

// findQuoteError detects a missing closing quote, or text after the closing quote.
func (s *syntaxDiagnoser) findQuoteError(string) (SyntaxError, bool) {
	for n := s.searchStart; n <= s.errorLine; n++ {
		begin := quotedValueStart.FindStringIndex(s.lines[n])
		if begin == nil {
			continue
		}
		open := begin[1] - 1
		end, index := s.findClosingQuote(n, open)
		if end < 0 {
			return syntaxErrorAt(n, open, "the closing quote is missing", "")
		}
		rest := strings.TrimSpace(s.lines[end][index+1:])
		switch {
		case rest == "" || strings.HasPrefix(rest, "#") || strings.HasPrefix(rest, ":"):
			n = end
		case end > n:
			return syntaxErrorAt(n, open, "the closing quote is missing on this line", "")
		default:
			return syntaxErrorAt(n, index+1, "unexpected text after the closing quote",
				`quote the whole value: use '…' if it contains double quotes, or "…" if it contains single quotes`)
		}
	}
	return SyntaxError{}, false
}

// quotedValueStart matches the start of a line whose value is quoted.
var quotedValueStart = lazyregexp.New(`^\s*(?:- +)*(?:[\w.-]+: +)?["']`)

// findClosingQuote returns the position of the quote that closes the one at index open of line n. The line is
// -1 if there is none.
func (s *syntaxDiagnoser) findClosingQuote(n, open int) (line, index int) {
	quote := s.lines[n][open]
	for i := open + 1; n < len(s.lines); n, i = n+1, 0 {
		for text := s.lines[n]; i < len(text); i++ {
			switch {
			case text[i] == '\\' && quote == '"', text[i] == quote && quote == '\'' && i+1 < len(text) && text[i+1] == quote:
				// Skip the character after a backslash, or the second of two single quotes.
				i++
			case text[i] == quote:
				return n, i
			}
		}
	}
	return -1, 0
}

// keyValueLine matches a line with a key and captures its value.
var keyValueLine = lazyregexp.New(`^(\s*(?:- +)*)([^\s"'#\[{][^"'#\[{]*?):(?:\s+(.*))?$`)

// findColonError detects a missing or malformed colon after a key, an over-indented key, or ": " in an
// unquoted value.
func (s *syntaxDiagnoser) findColonError(message string) (SyntaxError, bool) {
	if !strings.Contains(message, "mapping values are not allowed") && !strings.Contains(message, "expected ':'") {
		return SyntaxError{}, false
	}
	// Submatch 3 is the value.
	keyValue := keyValueLine.FindStringSubmatch(s.lines[s.errorLine])
	if keyValue != nil && keyValue[3] != "" && keyValue[3][0] != '"' && keyValue[3][0] != '\'' {
		if i := strings.Index(keyValue[3], ": "); i >= 0 {
			return syntaxErrorAt(s.errorLine, strings.LastIndex(s.lines[s.errorLine], keyValue[3]),
				`the unquoted value contains ": ", which YAML reads as another key`, "enclose the value in single quotes")
		}
	}
	suspectLine := s.previousLine(s.errorLine)
	if keyValue == nil && strings.Contains(message, "expected ':'") {
		suspectLine = s.errorLine
	}
	if suspectLine < 0 {
		return SyntaxError{}, false
	}
	text := strings.TrimLeft(s.lines[suspectLine], " -")
	switch hasKey := keyValueLine.MatchString(s.lines[suspectLine]); {
	case hasKey && s.textColumn(s.errorLine) > s.textColumn(suspectLine):
		return syntaxErrorAt(s.errorLine, s.textColumn(s.errorLine)-1, "the line is indented more than the previous key, which already has a value",
			"align it with the other keys of its section, at column "+strconv.Itoa(s.textColumn(suspectLine)))
	case !hasKey && strings.Contains(text, ":\u00A0"):
		return syntaxErrorAt(suspectLine, strings.Index(s.lines[suspectLine], ":")+1,
			"the colon is followed by a non-breaking space", "replace it with a normal space (this often happens with text pasted from a web page)")
	case !hasKey && strings.Contains(text, ":"):
		return syntaxErrorAt(suspectLine, strings.Index(s.lines[suspectLine], ":"), "a space is missing after the colon", "write key: value")
	case !hasKey:
		return syntaxErrorAt(suspectLine, len(s.lines[suspectLine])-len(text), "a colon is missing", "write key: value")
	}
	return SyntaxError{}, false
}

// previousLine returns the last line before n that is neither blank nor a comment, or -1.
func (s *syntaxDiagnoser) previousLine(n int) int {
	for n--; n >= 0; n-- {
		if text := strings.TrimSpace(s.lines[n]); text != "" && text[0] != '#' {
			break
		}
	}
	return n
}

// textColumn returns the one-based column at which the text of line n starts, after any list dashes.
func (s *syntaxDiagnoser) textColumn(n int) int {
	return len(s.lines[n]) - len(strings.TrimLeft(s.lines[n], " -")) + 1
}

// dashColumn returns the one-based column of the list dash on line n, or 0 if there is none.
func (s *syntaxDiagnoser) dashColumn(n int) int {
	text := strings.TrimLeft(s.lines[n], " ")
	if strings.HasPrefix(text, "- ") || text == "-" {
		return len(s.lines[n]) - len(text) + 1
	}
	return 0
}

// findIndentError detects a line whose indentation matches no enclosing section.
func (s *syntaxDiagnoser) findIndentError(message string) (SyntaxError, bool) {
	if !strings.Contains(message, "expected key") && !strings.Contains(message, "'-' indicator") {
		return SyntaxError{}, false
	}
	var columns []string
	errorColumn := s.textColumn(s.errorLine)
	alignedWithDash := false
	if d := s.dashColumn(s.errorLine); d > 0 {
		errorColumn = d
	}
	// Walk upward, and collect the column of each enclosing section until the top level is reached.
	for n, minIndent := s.previousLine(s.errorLine), 1<<30; n >= 0 && minIndent > 1; n = s.previousLine(n) {
		if c := s.textColumn(n); c < minIndent {
			minIndent = c
			columns = append(columns, strconv.Itoa(c))
		}
		if d := s.dashColumn(n); d > 0 && d < minIndent {
			minIndent = d
			alignedWithDash = alignedWithDash || d == errorColumn
		}
	}
	switch {
	case len(columns) == 0:
		return SyntaxError{}, false
	case alignedWithDash && s.dashColumn(s.errorLine) == 0:
		return syntaxErrorAt(s.errorLine, errorColumn-1, `the key is aligned with the "- " of the list above it`,
			"align it with the other keys of its section, at column "+columns[0])
	}
	return syntaxErrorAt(s.errorLine, errorColumn-1,
		fmt.Sprintf("the line starts in column %d, which does not match the indentation of any enclosing section", errorColumn),
		"align it with the other keys of its section, at column "+strings.Join(columns, " or "))
}
