package submission

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"quorumta/internal/textutil"
	"quorumta/mail/header"
)

// encodedWord matches an encoded word (RFC 2047, section 2), also with characters that are not allowed in a name.
var encodedWord = regexp.MustCompile(`=\?[^?\s]+\?[bBqQ]\?[^?]*\?=`)

// maskEncodedWords returns value with the same offsets, but without punctuation inside its encoded words.
func maskEncodedWords(value string) string {
	if !strings.Contains(value, "=?") {
		return value
	}
	return encodedWord.ReplaceAllStringFunc(value, func(word string) string { return "=?" + strings.Repeat("x", len(word)-len("=?")) })
}

// itemKind says whether an item without a domain in an address list is a local account or a display name.
type itemKind uint8

const (
	kindAccount itemKind = iota
	// kindAmbiguous is an account only if something else shows it, such as the envelope.
	kindAmbiguous
	// kindProbableName is the same, but looks like the surname in "Roth, Anna <anna@example.com>".
	kindProbableName
	kindName
)

// unqualifiedItem is an item without a domain in an address list.
type unqualifiedItem struct {
	header.Mailbox
	kind itemKind
}

// noRecipients matches what programs write in place of an empty group.
var noRecipients = regexp.MustCompile(`(?i)^(?:undisclosed|unlisted)(?:[-_. ]?recipients?)?$`)

// unqualifiedItems returns the items without a domain in an address list, in order. It classifies each as a local
// account, a display name or something in between, going backward because that depends on what follows.
func unqualifiedItems(value string) []unqualifiedItem {
	value = maskEncodedWords(value)
	all := header.UnqualifiedMailboxes(value)
	if len(all) == 0 {
		return nil
	}
	all = append(all, header.Mailboxes(value)...)
	slices.SortFunc(all, func(a, b header.Mailbox) int { return cmp.Compare(a.Start, b.Start) })
	var items []unqualifiedItem
	beforeName := false // only bare words and commas separate the item from an unquoted display name
	for i, m := range slices.Backward(all) {
		text := value[m.AddrStart:m.AddrEnd]
		bracketed := m.AddrStart > m.Start
		separator := ";"
		if i+1 < len(all) {
			separator = value[min(m.End, all[i+1].Start):all[i+1].Start]
		}
		beforeName = beforeName && !strings.ContainsAny(separator, ";:")
		qualified := strings.Contains(text, "@")
		item := unqualifiedItem{Mailbox: m}
		switch {
		case qualified:
		case strings.Contains(text, "=?"), noRecipients.MatchString(text), bracketed && !strings.ContainsAny(separator, ",;"):
			item.kind = kindName
		case bracketed, text == "root", strings.EqualFold(text, "postmaster"):
		case text[0] == '"':
			item.kind = kindName
		case beforeName && !isLowercaseWord(text):
			item.kind = kindProbableName
		case beforeName, !isLowercaseWord(text) && (len(all) > 1 || !textutil.IsASCII(text)):
			item.kind = kindAmbiguous
		}
		if !qualified {
			items = append(items, item)
		}
		if qualified || bracketed {
			beforeName = value[m.Start] != '"' && value[m.Start] != '<' && (bracketed || strings.ContainsAny(text, " \t"))
		}
	}
	slices.Reverse(items)
	return items
}

// isLowercaseWord reports whether text is written as the names of accounts usually are.
func isLowercaseWord(text string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool { return r >= utf8.RuneSelf || unicode.IsUpper(r) || unicode.IsSpace(r) })
}

// HeaderRecipients returns the recipients in the value of a field such as To, without angle brackets. An item without a
// domain is returned as written unless it is a display name, so that no recipient is dropped silently.
func HeaderRecipients(value string) []string {
	var all []string
	for _, m := range header.Mailboxes(maskEncodedWords(value)) {
		all = append(all, m.Address(value))
	}
	if len(all) == 0 && strings.Contains(value, "=?") { // the addresses were encoded together with the names
		decoded := header.DecodeWords(strings.ReplaceAll(value, "\r\n", ""))
		for _, m := range header.Mailboxes(decoded) {
			all = append(all, m.Address(decoded))
		}
	}
	for _, item := range unqualifiedItems(value) {
		if item.kind < kindProbableName {
			all = append(all, strings.ReplaceAll(value[item.AddrStart:item.AddrEnd], "\r\n", ""))
		}
	}
	return all
}
