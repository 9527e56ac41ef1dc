package local

import (
	"fmt"
	"strings"
)

// splitCommand splits an alias command into words as Exim does. Words are separated by white space, single
// quotes are literal, and within double quotes a backslash escapes the next character. There is no other shell
// syntax.
func splitCommand(line string) ([]string, error) {
	var words []string
	s := line
	for {
		s = strings.TrimLeft(s, " \t")
		if s == "" {
			break
		}
		word, rest, err := nextWord(s)
		if err != nil {
			return nil, err
		}
		words = append(words, word)
		s = rest
	}
	if len(words) == 0 || !strings.HasPrefix(words[0], "/") {
		return nil, fmt.Errorf("alias command %q must begin with the absolute path of a program", line)
	}
	return words, nil
}

// nextWord returns the first word of s, unquoted, and the remainder.
func nextWord(s string) (first, rest string, err error) {
	switch s[0] {
	case '\'':
		end := strings.IndexByte(s[1:], '\'')
		if end < 0 {
			return "", "", fmt.Errorf("missing closing quote in the command: %s", s)
		}
		return s[1 : 1+end], s[2+end:], nil
	case '"':
		var b strings.Builder
		for i := 1; i < len(s); i++ {
			switch {
			case s[i] == '"':
				return b.String(), s[i+1:], nil
			case s[i] == '\\' && i+1 < len(s):
				i++
			}
			b.WriteByte(s[i])
		}
		return "", "", fmt.Errorf("missing closing quote in the command: %s", s)
	}
	end := strings.IndexAny(s, " \t")
	if end < 0 {
		end = len(s)
	}
	return s[:end], s[end:], nil
}
