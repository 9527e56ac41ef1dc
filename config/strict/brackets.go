package strict

import "strings"

// bracket is an opening bracket that has not been closed yet.
type bracket struct {
	char        byte
	line, index int
	// hasKey is true if the current entry already has a key.
	hasKey bool
}

// flowScanner scans YAML flow collections, the text between brackets.
type flowScanner struct {
	*syntaxDiagnoser
	open []bracket
	// last is the previous character other than white space: 0 at the start, ')' after a quoted or bracketed
	// value, and 'x' after other text.
	last byte
	line int
}

// findBracketError looks for a syntax error inside [...] or {...}.
func (s *syntaxDiagnoser) findBracketError(message string) (SyntaxError, bool) {
	if !strings.Contains(message, "did not find expected") && !strings.Contains(message, "unexpected end of stream") {
		return SyntaxError{}, false
	}
	f := flowScanner{syntaxDiagnoser: s}
	for f.line = s.searchStart; f.line < len(s.lines); f.line++ {
		text := s.lines[f.line]
		for i := 0; i < len(text); i++ {
			if text[i] == '#' && (i == 0 || text[i-1] == ' ') {
				break
			}
			if text[i] == ' ' || text[i] == '\t' {
				continue
			}
			m, ok, next := f.scanChar(text, i)
			if ok {
				return m, true
			}
			i = next
		}
		if len(f.open) == 0 {
			if f.line >= s.errorLine {
				return SyntaxError{}, false
			}
			f.last = 0
		}
	}
	return f.unclosedError()
}

// scanChar processes the character at text[i], or the whole quoted string that starts there. It returns any
// mistake found and the index of the last byte consumed.
func (f *flowScanner) scanChar(text string, i int) (m SyntaxError, invalid bool, next int) {
	c := text[i]
	inside := len(f.open) > 0
	begins := f.last == 0 || f.last == ':' || (inside && strings.IndexByte("[{,", f.last) >= 0) || (!inside && f.last == '-')
	switch {
	case inside && f.last == ')' && strings.IndexByte(",:]}", c) < 0:
		if strings.TrimSpace(text[:i]) == "" { // a new line
			m, invalid = f.unclosedError()
			return m, invalid, i
		}
		m, invalid = syntaxErrorAt(f.line, i, "unexpected text after a closing quote or bracket", "enclose the whole value in single quotes")
		return m, invalid, i
	case (c == '"' || c == '\'') && begins:
		line, end := f.findClosingQuote(f.line, i)
		if line != f.line {
			m, invalid = syntaxErrorAt(f.line, i, "the closing quote is missing on this line", "")
			return m, invalid, i
		}
		f.last = ')'
		return m, false, end
	case (c == '[' || c == '{') && begins:
		f.open = append(f.open, bracket{char: c, line: f.line, index: i})
	case (c == '[' || c == '{') && inside:
		m, invalid = syntaxErrorAt(f.line, i, "a value that contains "+string(c)+" must be quoted inside "+bracketPairs[f.top().char], "enclose the whole value in single quotes")
		return m, invalid, i
	case (c == ']' || c == '}') && inside:
		if !strings.HasSuffix(bracketPairs[f.top().char], string(c)) {
			m, invalid = f.unclosedError()
			return m, invalid, i
		}
		f.open = f.open[:len(f.open)-1]
		c = ')'
	case c == ',' && inside:
		f.top().hasKey = false
	case c == '!' && begins && inside && !strings.HasPrefix(text[i:], "!!"):
		m, invalid = syntaxErrorAt(f.line, i, "a value that starts with ! must be quoted", "enclose the whole value in single quotes")
		return m, invalid, i
	case c == ':' && inside && f.last == 'x' && i+1 < len(text) && strings.IndexByte(",]}", text[i+1]) >= 0:
		m, invalid = syntaxErrorAt(f.line, i, "a value that ends with a colon must be quoted inside "+bracketPairs[f.top().char], "enclose the whole value in single quotes")
		return m, invalid, i
	case c == ':' && inside && (i+1 == len(text) || text[i+1] == ' '):
		if f.top().hasKey {
			m, invalid = syntaxErrorAt(f.line, i, `this entry contains a second ": "`, "add the missing comma, or enclose the value in single quotes")
			return m, invalid, i
		}
		f.top().hasKey = true
	case c == ':' && i+1 < len(text) && text[i+1] != ' ':
		c = 'x' // part of a value, as in 127.0.0.1:25
	}
	if strings.IndexByte("[{,:-)", c) < 0 || (c == ')' && text[i] == ')') {
		c = 'x'
	}
	f.last = c
	return m, false, i
}

// bracketPairs maps an opening bracket to the form shown in messages.
var bracketPairs = map[byte]string{'[': "[…]", '{': "{…}"}

// top returns the innermost open bracket.
func (f *flowScanner) top() *bracket { return &f.open[len(f.open)-1] }

// unclosedError returns a SyntaxError for the innermost open bracket, if there is one.
func (f *flowScanner) unclosedError() (SyntaxError, bool) {
	if len(f.open) == 0 {
		return SyntaxError{}, false
	}
	b := f.top()
	return syntaxErrorAt(b.line, b.index, "the "+string(b.char)+" is not closed", "write "+bracketPairs[b.char])
}
