package aliases

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// splitNamed splits s into words and addresses in angle brackets, and drops the comments between them. It returns
// nil if s has no address in angle brackets.
func splitNamed(s string) (words []string) {
	start := 0
	depth := 0
	quoted := false
	angle := false
	found := false
	cut := func(end, next int) {
		if word := s[start:end]; word != "" && word != ";" {
			words = append(words, word)
		}
		start = next
	}
	for i := 0; i < len(s); i++ {
		switch c := s[i]; {
		case c == '\\':
			i++
		case c == '"' && depth == 0:
			quoted = !quoted
		case quoted: // quoted text stays in the current word
		case angle:
			angle = c != '>'
			if !angle {
				cut(i+1, i+1)
			}
		case c == '(':
			depth++
			if depth == 1 {
				cut(i, i)
			}
		case c == ')' && depth > 0:
			depth--
			start = i + 1
		case depth > 0: // skip comments
		case c == '<':
			cut(i, i)
			angle = true
			found = true
		case c == ' ' || c == '\t':
			cut(i, i+1)
		}
	}
	if !found {
		return nil
	}
	cut(len(s), len(s))
	return words
}

// parseNamed parses the result of splitNamed. The plain words directly before an address in angle brackets are
// its display name. Every other word is an address.
func parseNamed(words []string) (items []Item, err error) {
	next := 0 // the first word that is not yet parsed
	for i, word := range words {
		if word[0] != '<' {
			continue
		}
		if splitNamed(word[1:]) != nil {
			return nil, errors.New("missing closing angle bracket")
		}
		a, err := parseAddress(word)
		if err != nil {
			return nil, err
		}
		nameStart := i
		for nameStart > next && isNameWord(words[nameStart-1]) {
			nameStart--
		}
		before, err := parseWords(words[next:nameStart])
		if err != nil {
			return nil, err
		}
		// An address directly before the brackets is a display name only if it repeats the bracketed address.
		if n := len(before) - 1; n >= 0 && nameStart == i {
			if !strings.EqualFold(before[n].Address.String(), a.String()) {
				return nil, fmt.Errorf("%s could be a recipient or a display name; add a comma after a recipient, or quote a name", shorten(words[i-1]))
			}
			before = before[:n]
		}
		items = append(append(items, before...), Item{Kind: Address, Address: a})
		next = i + 1
	}
	rest := words[next:]
	if len(rest) > 0 && rest[0][0] == '#' && !slices.ContainsFunc(rest, func(word string) bool { return strings.Contains(word, "@") }) {
		return items, nil // a comment that hides no address
	}
	after, err := parseWords(rest)
	return append(items, after...), err
}

// isNameWord reports whether word can be part of a display name, because it does not look like an item.
func isNameWord(word string) bool {
	return len(word) == 1 || (lastAt(word) < 0 && strings.IndexByte(`|/:\`, word[0]) < 0)
}

// parseWords parses each word as an address.
func parseWords(words []string) (items []Item, err error) {
	for _, word := range words {
		if strings.IndexByte(`|/:#`, word[0]) >= 0 {
			return nil, errors.New("separate commands, files and directives with commas, and put comments on their own lines")
		}
		found, err := parseItem(word)
		if err != nil {
			return nil, err
		}
		items = append(items, found...)
	}
	return items, nil
}
