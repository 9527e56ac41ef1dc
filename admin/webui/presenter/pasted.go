package presenter

import (
	"strings"

	"quorumta/internal/lazyregexp"
)

var (
	// namedAddress matches an address after a display name, as mail programs copy it. A name with a colon or a minus
	// sign at the start of a word is a part of a query.
	namedAddress = lazyregexp.New(`^(?:[^<>:\s-][^<>:\s]*\s*)+<([^<>\s]+@[^<>\s]+)>[,;]?$`)
	// replyPrefixes matches the start of the subject of a reply or a forwarded message.
	replyPrefixes = lazyregexp.New(`(?i)^(?:(?:re|fwd?|aw|wg|sv|vs|tr|rv|antw) ?: *)+`)
)

// pastedAddress returns the address in text if it has a display name, and otherwise text.
func pastedAddress(text string) string {
	if m := namedAddress.FindStringSubmatch(text); m != nil {
		return m[1]
	}
	return text
}

// PastedQuery returns the query that finds a pasted "Name <address>" or the subject of a reply. It returns any other text
// unchanged.
func PastedQuery(text string) string {
	if subject := replyPrefixes.ReplaceAllString(text, ""); subject != text && subject != "" {
		return SubjectQuery(subject)
	}
	return pastedAddress(text)
}

// SubjectQuery returns the query for a subject that contains text.
func SubjectQuery(text string) string {
	isSeparator := func(r rune) bool { return strings.ContainsRune(" \t\"“”„«»", r) }
	return `subject:"` + strings.Join(strings.FieldsFunc(text, isSeparator), " ") + `"`
}

// SuggestSubject returns an invalid query as a search for a subject, or nil if it is one word or uses search keys.
func SuggestSubject(query string) []string {
	typed := strings.Fields(query)
	for _, word := range typed {
		if keyedTerm.MatchString(word) && !strings.HasSuffix(word, ":") {
			return nil
		}
	}
	if len(typed) < 2 {
		return nil
	}
	return []string{SubjectQuery(query)}
}
