package submission

import (
	"regexp"
	"slices"
	"strings"

	"quorumta/mail"
	"quorumta/mail/header"
)

// maxAuthorBytes is the length of the longest From value that is repaired.
const maxAuthorBytes = 900

// The syntax of RFC 5322, section 3.4, for a value without quoted strings and comments. Domains are optional.
const (
	wordSyntax    = `[^\s<>()\[\]:;@\\,"]+`
	phraseSyntax  = `(?:` + wordSyntax + `|\s)*`
	domainSyntax  = `(?:@(?:` + wordSyntax + `|\[[^\]\s]*\]))`
	addressSyntax = wordSyntax + domainSyntax + `?`
	mailboxSyntax = `\s*(?:` + addressSyntax + `|` + phraseSyntax + `<\s*` + addressSyntax + `\s*>)\s*`
	listSyntax    = mailboxSyntax + `(?:,` + mailboxSyntax + `)*`
)

var (
	quotedOrComment = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|\((?:[^()\\]|\\.|\([^()]*\))*\)`)
	// validAuthors also matches a group (RFC 6854).
	validAuthors = regexp.MustCompile(`^(?:` + listSyntax + `|` + phraseSyntax + `:(?:` + listSyntax + `|\s*);\s*)$`)
	// bracketedAddress and bareAddress find an address in malformed text. It is their first group.
	bracketedAddress = regexp.MustCompile(`<\s*([^<>]*?)\s*>`)
	bareAddress      = regexp.MustCompile(`(` + wordSyntax + domainSyntax + `)`)
	spacedAtSign     = regexp.MustCompile(`\s*@\s*`)
)

// repairAuthor returns the From field f in valid syntax. Devices put unquoted names there, or nothing but a
// name. The last address in a malformed value becomes the author, or else the sender does, and the remaining
// text becomes the display name. A valid field is unchanged.
func (r *Rules) repairAuthor(f header.Field, o Origin) header.Field {
	value := f.Text()
	if len(value) > maxAuthorBytes || hasValidAuthors(value) {
		return f
	}
	name, author := r.cutAuthor(spacedAtSign.ReplaceAllString(value, "@"))
	if author.IsNull() && strings.Contains(value, "=?") { // the address may be encoded together with the name
		decoded := header.DecodeWords(value)
		name, author = cutAddress(decoded, decoded, func(text string, _ int) string { return text })
	}
	if author.IsNull() {
		name = value
		author = r.defaultAuthor(o)
	}
	if !o.UTF8 {
		author = author.ToASCII()
	}
	if !o.UTF8 && !author.IsASCII() {
		return f
	}
	return header.NewField(f.Name(), header.FormatMailbox(header.DisplayName(name), author)).Folded()
}

// hasValidAuthors reports whether value is a list of authors that lacks at most their domains.
func hasValidAuthors(value string) bool {
	masked := quotedOrComment.ReplaceAllStringFunc(value, func(text string) string {
		if text[0] == '"' {
			return "q"
		}
		return " "
	})
	if first, _, several := strings.Cut(masked, ","); several && !strings.ContainsAny(first, "@<:") {
		return false // "Miller, Ann" is a name, not two local users
	}
	return validAuthors.MatchString(masked) &&
		!slices.ContainsFunc(unqualifiedItems(value), func(item unqualifiedItem) bool { return item.kind != kindAccount }) &&
		!slices.ContainsFunc(header.Mailboxes(value), func(m header.Mailbox) bool { return !isValidAddress(m.Address(value)) })
}

// cutAuthor is like cutAddress, but ignores encoded words, and qualifies an account outside quotes and comments.
func (r *Rules) cutAuthor(value string) (rest string, author mail.Address) {
	masked := maskEncodedWords(value)
	names := quotedOrComment.FindAllStringIndex(masked, -1)
	return cutAddress(value, masked, func(text string, offset int) string {
		if slices.ContainsFunc(names, func(name []int) bool { return name[0] < offset && offset < name[1] }) {
			return text
		}
		return r.QualifySender(text)
	})
}

// cutAddress returns the last valid address in value, preferably one in angle brackets, and the text around it. The
// address is null if there is none. It searches masked, which has the same offsets, and passes each candidate to qualify.
func cutAddress(value, masked string, qualify func(text string, offset int) string) (rest string, author mail.Address) {
	for _, pattern := range []*regexp.Regexp{bracketedAddress, bareAddress} {
		for _, at := range slices.Backward(pattern.FindAllStringSubmatchIndex(masked, -1)) {
			text := qualify(strings.TrimSuffix(value[at[2]:at[3]], "."), at[2])
			if a, err := mail.ParseAddress(text); err == nil && a.Domain != "" && !strings.Contains(text, "=?") {
				return value[:at[0]] + " " + value[at[1]:], a
			}
		}
	}
	return value, mail.Address{}
}
