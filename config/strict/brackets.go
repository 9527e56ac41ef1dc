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

// findBracketError looks for a syntax error inside [...] or {...}. message is the error of the YAML library.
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
			syntaxErr, ok, lastIndex := f.scanChar(text, i)
			if ok {
				return syntaxErr, true
			}
			i = lastIndex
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

// scanChar processes the character at text[i], or the whole quoted string that starts there, and updates f.open and
// f.last. It returns any syntax error found and the index of the last byte consumed.
func (f *flowScanner) scanChar(text string, i int) (syntaxErr SyntaxError, invalid bool, lastIndex int) {
	c := text[i]
	// In f.last, ')' stands for the end of a quoted or bracketed value, and 'x' for any other text.
	inBrackets := len(f.open) > 0
	startsValue := f.last == 0 || f.last == ':' || (inBrackets && strings.IndexByte("[{,", f.last) >= 0) || (!inBrackets && f.last == '-')
	switch {
	case inBrackets && f.last == ')' && strings.IndexByte(",:]}", c) < 0:
		if strings.TrimSpace(text[:i]) == "" { // a new line
			syntaxErr, invalid = f.unclosedError()
			return syntaxErr, invalid, i
		}
		syntaxErr, invalid = syntaxErrorAt(f.line, i, "unexpected text after a closing quote or bracket", "enclose the whole value in single quotes")
		return syntaxErr, invalid, i
	case (c == '"' || c == '\'') && startsValue:
		line, end := f.findClosingQuote(f.line, i)
		if line != f.line {
			syntaxErr, invalid = syntaxErrorAt(f.line, i, "the closing quote is missing on this line", "")
			return syntaxErr, invalid, i
		}
		f.last = ')'
		return syntaxErr, false, end
	case (c == '[' || c == '{') && startsValue:
		f.open = append(f.open, bracket{char: c, line: f.line, index: i})
	case (c == '[' || c == '{') && inBrackets:
		syntaxErr, invalid = syntaxErrorAt(f.line, i, "a value that contains "+string(c)+" must be quoted inside "+bracketPairs[f.top().char],
			"enclose the whole value in single quotes")
		return syntaxErr, invalid, i
	case (c == ']' || c == '}') && inBrackets:
		if !strings.HasSuffix(bracketPairs[f.top().char], string(c)) {
			syntaxErr, invalid = f.unclosedError()
			return syntaxErr, invalid, i
		}
		f.open = f.open[:len(f.open)-1]
		c = ')'
	case c == ',' && inBrackets:
		f.top().hasKey = false
	case c == '!' && startsValue && inBrackets && !strings.HasPrefix(text[i:], "!!"):
		syntaxErr, invalid = syntaxErrorAt(f.line, i, "a value that starts with ! must be quoted", "enclose the whole value in single quotes")
		return syntaxErr, invalid, i
	case c == ':' && inBrackets && f.last == 'x' && i+1 < len(text) && strings.IndexByte(",]}", text[i+1]) >= 0:
		syntaxErr, invalid = syntaxErrorAt(f.line, i, "a value that ends with a colon must be quoted inside "+bracketPairs[f.top().char],
			"enclose the whole value in single quotes")
		return syntaxErr, invalid, i
	case c == ':' && inBrackets && (i+1 == len(text) || text[i+1] == ' '):
		if f.top().hasKey {
			syntaxErr, invalid = syntaxErrorAt(f.line, i, `this entry contains a second ": "`, "add the missing comma, or enclose the value in single quotes")
			return syntaxErr, invalid, i
		}
		f.top().hasKey = true
	case c == ':' && i+1 < len(text) && text[i+1] != ' ':
		c = 'x' // part of a value, as in 127.0.0.1:25
	}
	if strings.IndexByte("[{,:-)", c) < 0 || (c == ')' && text[i] == ')') {
		c = 'x'
	}
	f.last = c
	return syntaxErr, false, i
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
