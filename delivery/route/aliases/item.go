package aliases

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode"

	"quorumta/mail"
	"quorumta/policy/taint"
)

// Kind is the type of an Item.
type Kind uint8

// Kind values.
const (
	// Address is a mail address. An empty Domain must be qualified, and an empty Local means the recipient's
	// local-part.
	Address Kind = iota + 1
	// Command and File hold a command line and a path.
	Command
	File
	// Include holds the path of a file with more items.
	Include
	// Fail and Defer hold a text for the sender. They override all other items of the list.
	Fail
	Defer
	// Unknown acts as if there were no entry, provided that it is the only item.
	Unknown
	// Blackhole discards the mail and overrides all other items of the list.
	Blackhole
)

// Null is the file item that discards mail without needing a transport.
const Null = "/dev/null"

// Item is one target of an alias.
type Item struct {
	Kind Kind
	// Text is the value of any item other than an address.
	Text    string
	Address mail.Address
	// UseRecipientDomain (\user) qualifies an address without a domain with the recipient's domain only.
	UseRecipientDomain bool
}

// SyntaxError is a syntax error in an item.
type SyntaxError struct {
	// Line is the line within the list, starting at 1.
	Line int
	Item string
	Err  error
}

// Error returns the offending item and the cause.
func (m *SyntaxError) Error() string {
	return fmt.Sprintf("%q: %v", shorten(taint.Unmark(m.Item)), m.Err)
}

// Unwrap returns the cause.
func (m *SyntaxError) Unwrap() error { return m.Err }

// directives lists the items that start with a keyword between colons.
var directives = []struct {
	word string
	kind Kind
}{
	{":include:", Include}, {":fail:", Fail}, {":defer:", Defer}, {":unknown:", Unknown}, {":blackhole:", Blackhole},
}

// errTooMany means that a list exceeds the recipient limit of a message.
var errTooMany = fmt.Errorf("the alias has more than %d items", maxItems)

// Parse parses a list of items. Text with taint markers (policy.Text) can never be more than part of one item.
// The error is a *SyntaxError or reports too many items.
func Parse(list string) ([]Item, error) {
	var r listParser
	if err := r.parse(list, 1); err != nil {
		return nil, err
	}
	return r.result(), nil
}

// listParser accumulates the items of a list.
type listParser struct {
	items   []Item
	unknown bool
	// override holds the item that overrides all others, if one was found.
	override []Item
	// skip, if set, reports whether an invalid item should be skipped.
	skip func(m *SyntaxError) bool
}

// result returns the parsed items, applying the rules for overriding items and :unknown:.
func (p *listParser) result() []Item {
	switch {
	case p.override != nil:
		return p.override
	case p.unknown && len(p.items) == 0:
		return []Item{{Kind: Unknown}}
	}
	return p.items
}

// parse adds the items of list, which starts at the given line number.
func (p *listParser) parse(list string, line int) error {
	counted := list // newlines before this point are already counted
	for rest := skipSeparators(list); rest != ""; rest = skipSeparators(rest) {
		line += strings.Count(counted[:len(counted)-len(rest)], "\n")
		counted = rest
		if kind, text, ok := cutDirective(rest); ok && (kind == Fail || kind == Defer) {
			text, _, _ = strings.Cut(text, "\n")
			p.override = []Item{{Kind: kind, Text: cleanReplyText(text)}}
			return nil
		}
		end, err := itemEnd(rest)
		if err != nil {
			end = len(rest) // the end of the item is unknown
		}
		text := strings.TrimRight(rest[:end], " \t\r\n")
		var found []Item
		if err == nil {
			found, err = parseItem(text)
		}
		if err != nil {
			if m := (&SyntaxError{Line: line, Item: text, Err: explainError(text, err)}); p.skip == nil || !p.skip(m) {
				return m
			}
			found = nil
		}
		if len(found) == 1 && found[0].overridesList() {
			p.override = found
			return nil
		}
		for _, item := range found {
			if item.Kind == Unknown {
				p.unknown = true
				continue
			}
			p.items = append(p.items, item)
		}
		if len(p.items) > maxItems {
			return errTooMany
		}
		rest = rest[end:]
	}
	return nil
}

// explainError returns the cause of err if the invalid item has a comment or semicolons, and otherwise err.
func explainError(item string, err error) error {
	if errors.Is(err, taint.ErrPath) || taint.IsTainted(item) || strings.IndexByte(`|/:`, item[0]) >= 0 {
		return err
	}
	bare := quotedText.ReplaceAllString(item, `""`)
	comment := trailingComment.FindStringIndex(bare)
	semicolon := strings.IndexByte(bare, ';')
	switch {
	case comment != nil && (semicolon < 0 || comment[0] < semicolon):
		return errors.New("a comment cannot follow an address; put it on a line of its own that starts with #")
	case semicolon >= 0:
		return errors.New("separate the members with commas, not semicolons")
	}
	return err
}

var (
	// quotedText matches a quoted string or a comment in parentheses.
	quotedText = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|\([^()]*\)`)
	// trailingComment matches the start of a comment after white space or a domain. A local-part may contain #.
	trailingComment = regexp.MustCompile(`[ \t](?:#|//)|@[\w.-]+#`)
)

// overridesList reports whether the item makes all others in its list irrelevant.
func (i Item) overridesList() bool { return i.Kind == Fail || i.Kind == Defer || i.Kind == Blackhole }

// cleanReplyText makes text safe for a reply: one line, without control characters or taint markers.
func cleanReplyText(text string) string {
	return strings.TrimSpace(strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, taint.Unmark(text)))
}

// skipSeparators removes leading separators and comments from s.
func skipSeparators(s string) string {
	for {
		s = strings.TrimLeft(s, ", \t\r\n")
		if !strings.HasPrefix(s, "#") {
			return s
		}
		_, s, _ = strings.Cut(s, "\n")
	}
}

// cutDirective parses a leading keyword such as ":fail:" and returns the rest.
func cutDirective(s string) (kind Kind, rest string, ok bool) {
	for _, x := range directives {
		if len(s) >= len(x.word) && strings.EqualFold(s[:len(x.word)], x.word) {
			return x.kind, s[len(x.word):], true
		}
	}
	return 0, "", false
}

// itemEnd returns the index of the separator after the first item. It ignores separators in quotes and, for
// addresses, in comments and brackets.
func itemEnd(s string) (int, error) {
	plain := s[0] == '|' || s[0] == '/' || s[0] == ':'
	quoted := false
	depth := 0
	open := byte(0)
	for i := 0; i < len(s); i++ {
		c := s[i]
		switch {
		case c == '\\' && (quoted || !plain):
			i++
		case c == '"' && depth == 0:
			quoted = !quoted
		case quoted: // skip quoted text
		case !plain && open != '<' && (c == '(' || (c == ')' && depth > 0)):
			depth += map[byte]int{'(': 1, ')': -1}[c]
		case depth > 0: // skip comments
		case !plain && (c == '<' || c == '['):
			open = c
		case open == '<' && c == '>', open == '[' && c == ']':
			open = 0
		case c == '\n' || (c == ',' && open == 0):
			return i, nil
		}
	}
	switch {
	case quoted:
		return 0, errors.New("missing closing quote")
	case depth > 0:
		return 0, errors.New("missing closing parenthesis")
	}
	return len(s), nil
}

// parseItem parses one trimmed item. It returns several if s is a list of addresses without commas.
func parseItem(s string) ([]Item, error) {
	one := func(i Item, err error) ([]Item, error) { return []Item{i}, err }
	if inside, ok := unquote(s); ok && inside != "" {
		if strings.IndexByte("|/:", inside[0]) >= 0 {
			return one(parseNonAddress(inside))
		}
		if at := strings.LastIndexByte(inside, '@'); at >= 0 {
			// The quotes enclose the whole item, not a local-part.
			if words := splitNamed(inside); words != nil {
				return parseNamed(words)
			}
			a, err := parseAddress(inside)
			if err != nil && at > 0 {
				a, err = parseAddress(mail.Address{Local: inside[:at], Domain: inside[at+1:]}.String())
			}
			return one(Item{Kind: Address, Address: a}, err)
		}
	}
	switch s[0] {
	case '|', ':':
		return one(parseNonAddress(s))
	case '/':
		// X.400 addresses also start with a slash, but have a domain.
		if a, err := parseAddress(s); err != nil || a.Domain == "" {
			return one(parseNonAddress(s))
		}
	}
	if words := splitNamed(s); words != nil {
		return parseNamed(words)
	}
	bare, escaped := strings.CutPrefix(s, `\`)
	a, err := parseAddress(bare)
	if err != nil {
		if items := parseSpaceSeparated(s); len(items) > 0 {
			return items, nil
		}
	}
	return one(Item{Kind: Address, Address: a, UseRecipientDomain: escaped && a.Domain == ""}, err)
}

// parseSpaceSeparated parses addresses separated only by white space, as Postfix does. It returns nil if s
// contains anything else.
func parseSpaceSeparated(s string) []Item {
	var items []Item
	for rest := s; rest != ""; rest = strings.TrimLeft(rest, " \t") {
		end := wordEnd(rest)
		if strings.IndexByte(`|/:#<(`, rest[0]) >= 0 || end == len(s) {
			return nil
		}
		found, err := parseItem(rest[:end])
		if err != nil {
			return nil
		}
		items = append(items, found...)
		rest = rest[end:]
	}
	return items
}

// wordEnd returns the index of the first unquoted space or tab, or len(s).
func wordEnd(s string) int {
	quoted := false
	for i := 0; i < len(s); i++ {
		switch {
		case s[i] == '\\':
			i++
		case s[i] == '"':
			quoted = !quoted
		case !quoted && (s[i] == ' ' || s[i] == '\t'):
			return i
		}
	}
	return len(s)
}

// parseNonAddress parses a command, file or directive item.
func parseNonAddress(s string) (Item, error) {
	switch s[0] {
	case '|':
		text := strings.TrimSpace(s[1:])
		if inside, ok := unquote(text); ok { // |"command argument"
			text = strings.TrimSpace(inside)
		}
		if text == "" {
			return Item{}, errors.New("missing command after |")
		}
		return Item{Kind: Command, Text: taint.SafeCommand(text)}, nil
	case '/':
		path, err := taint.SafePath(s)
		return Item{Kind: File, Text: path}, err
	}
	kind, text, ok := cutDirective(s)
	text = strings.TrimSpace(text)
	switch {
	case !ok:
		return Item{}, errors.New("unknown directive; only :include:, :fail:, :defer:, :unknown: and :blackhole: are supported")
	case kind == Include:
		if inside, quoted := unquote(text); quoted {
			text = inside
		}
		if !strings.HasPrefix(text, "/") {
			return Item{}, errors.New("expected an absolute path in the :include: directive")
		}
		path, err := taint.SafePath(text)
		return Item{Kind: Include, Text: path}, err
	case kind == Blackhole && text != "":
		return Item{}, errors.New("unexpected text after :blackhole:, which takes no argument")
	}
	return Item{Kind: kind, Text: cleanReplyText(text)}, nil
}

// unquote returns the content of s if s is exactly one quoted string.
func unquote(s string) (string, bool) {
	if len(s) < 2 || s[0] != '"' {
		return "", false
	}
	inside, rest, ok := cutQuoted(s)
	return inside, ok && rest == ""
}

// cutQuoted unquotes the quoted string at the start of s and returns the rest.
func cutQuoted(s string) (inside, rest string, ok bool) {
	var b strings.Builder
	for i := 1; i < len(s); i++ {
		switch s[i] {
		case '"':
			return b.String(), s[i+1:], true
		case '\\':
			i++
			if i < len(s) {
				b.WriteByte(s[i])
			}
		default:
			b.WriteByte(s[i])
		}
	}
	return "", "", false
}

// shorten truncates s to its first line and 60 bytes for error messages.
func shorten(s string) string {
	const limit = 60
	if line, _, more := strings.Cut(s, "\n"); more || len(line) > limit {
		return line[:min(len(line), limit)] + "…"
	}
	return s
}
