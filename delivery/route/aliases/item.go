package aliases

import (
	"errors"
	"fmt"
	"strings"
	"unicode"

	"quorumta/internal/policy"
	"quorumta/mail"
)

// Kind is what an item is.
type Kind uint8

// The kinds of items.
const (
	// Address is a mail address; without Domain it is to be qualified, without
	// Local it is the same local-part in another domain.
	Address Kind = iota + 1
	// Command and File have the command line, and the path.
	Command
	File
	// Include has the path of a file with items.
	Include
	// Fail and Defer have a text for the sender. Each ends the list: what else it
	// has does not count.
	Fail
	Defer
	// Unknown is as if there were no entry, where nothing stands beside it.
	Unknown
	// Blackhole throws the mail away: what else the list has does not count.
	Blackhole
)

// Null is the file of those to whom nothing is sent, whatever transports there are.
const Null = "/dev/null"

// Item is one of those that an address stands for.
type Item struct {
	Kind Kind
	// Text is what an item other than an address has.
	Text    string
	Address mail.Address
	// Here: an address without a domain has that of the recipient, and no other
	// (\user).
	Here bool
}

// Mistake is an item that cannot be read.
type Mistake struct {
	// Line is that of the list, from 1.
	Line int
	Item string
	Err  error
}

// Error has the item.
func (m *Mistake) Error() string { return fmt.Sprintf("%q: %v", shorten(policy.Plain(m.Item)), m.Err) }

// Unwrap gives the cause.
func (m *Mistake) Unwrap() error { return m.Err }

// specials are the items with a word of their own.
var specials = []struct {
	word string
	kind Kind
}{
	{":include:", Include}, {":fail:", Fail}, {":defer:", Defer}, {":unknown:", Unknown}, {":blackhole:", Blackhole},
}

// errTooMany: no message may come to so many recipients.
var errTooMany = fmt.Errorf("more than %d items", mostItems)

// Parse reads a list of items. What is marked in it (policy.Text) is only ever a
// part of one item. The error is a *Mistake, or that there are too many.
func Parse(list string) ([]Item, error) {
	var r reader
	if err := r.read(list, 1); err != nil {
		return nil, err
	}
	return r.result(), nil
}

// reader reads lists.
type reader struct {
	items   []Item
	unknown bool
	// ended has the item behind which nothing counts.
	ended []Item
	// skip, if not nil, decides whether an item that cannot be read is left out.
	skip func(m *Mistake) bool
}

func (r *reader) result() []Item {
	switch {
	case r.ended != nil:
		return r.ended
	case r.unknown && len(r.items) == 0:
		return []Item{{Kind: Unknown}}
	}
	return r.items
}

// read reads a list that begins in a line.
func (r *reader) read(list string, line int) error {
	counted := list // from here on lines are to be counted
	for rest := separators(list); rest != ""; rest = separators(rest) {
		line += strings.Count(counted[:len(counted)-len(rest)], "\n")
		counted = rest
		if kind, text, ok := special(rest); ok && (kind == Fail || kind == Defer) {
			text, _, _ = strings.Cut(text, "\n")
			r.ended = []Item{{Kind: kind, Text: words(text)}}
			return nil
		}
		end, err := itemEnd(rest)
		if err != nil {
			end = len(rest) // nobody knows where it ends
		}
		text := strings.TrimRight(rest[:end], " \t\r\n")
		var found []Item
		if err == nil {
			found, err = parseItem(text)
		}
		if err != nil {
			if m := (&Mistake{Line: line, Item: text, Err: err}); r.skip == nil || !r.skip(m) {
				return m
			}
			found = nil
		}
		if len(found) == 1 && found[0].ends() {
			r.ended = found
			return nil
		}
		for _, item := range found {
			if item.Kind == Unknown {
				r.unknown = true
				continue
			}
			r.items = append(r.items, item)
		}
		if len(r.items) > mostItems {
			return errTooMany
		}
		rest = rest[end:]
	}
	return nil
}

// ends reports whether nothing else in a list counts.
func (i Item) ends() bool { return i.Kind == Fail || i.Kind == Defer || i.Kind == Blackhole }

// words are a text for a sender: one line, without what controls a terminal.
func words(text string) string {
	return strings.TrimSpace(strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, policy.Plain(text)))
}

// separators leaves out separators, and comments from the beginning of a line on.
func separators(s string) string {
	for {
		s = strings.TrimLeft(s, ", \t\r\n")
		if !strings.HasPrefix(s, "#") {
			return s
		}
		_, s, _ = strings.Cut(s, "\n")
	}
}

// special reads an item that begins with a word between colons.
func special(s string) (kind Kind, rest string, ok bool) {
	for _, x := range specials {
		if len(s) >= len(x.word) && strings.EqualFold(s[:len(x.word)], x.word) {
			return x.kind, s[len(x.word):], true
		}
	}
	return 0, "", false
}

// itemEnd finds the separator after an item: one that stands neither in quotes
// nor, in an address, in a comment or in brackets.
func itemEnd(s string) (int, error) {
	plain := s[0] == '|' || s[0] == '/' || s[0] == ':'
	quoted, depth, open := false, 0, byte(0)
	for i := 0; i < len(s); i++ {
		c := s[i]
		switch {
		case c == '\\' && (quoted || !plain):
			i++
		case c == '"' && depth == 0:
			quoted = !quoted
		case quoted:
		case !plain && open != '<' && (c == '(' || c == ')' && depth > 0):
			depth += map[byte]int{'(': 1, ')': -1}[c]
		case depth > 0:
		case !plain && (c == '<' || c == '['):
			open = c
		case open == '<' && c == '>', open == '[' && c == ']':
			open = 0
		case c == '\n' || c == ',' && open == 0:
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

// parseItem reads an item without the white space around it. There are several
// where commas are missing between addresses.
func parseItem(s string) ([]Item, error) {
	one := func(i Item, err error) ([]Item, error) { return []Item{i}, err }
	if inside, ok := unquote(s); ok && inside != "" {
		if strings.IndexByte("|/:", inside[0]) >= 0 {
			return one(parsePlain(inside))
		}
		if at := strings.LastIndexByte(inside, '@'); at >= 0 {
			// The quotes are the item's, not those of a local-part.
			a, err := parseAddress(inside)
			if err != nil && at > 0 {
				a, err = parseAddress(mail.Address{Local: inside[:at], Domain: inside[at+1:]}.String())
			}
			return one(Item{Kind: Address, Address: a}, err)
		}
	}
	switch s[0] {
	case '|', ':':
		return one(parsePlain(s))
	case '/':
		// A slash begins addresses too: those of X.400 have a domain.
		if a, err := parseAddress(s); err == nil && a.Domain != "" {
			return one(Item{Kind: Address, Address: a}, nil)
		}
		return one(parsePlain(s))
	}
	bare, here := strings.CutPrefix(s, `\`)
	a, err := parseAddress(bare)
	if err != nil {
		if items := apart(s); len(items) > 0 {
			return items, nil
		}
	}
	return one(Item{Kind: Address, Address: a, Here: here && a.Domain == ""}, err)
}

// apart reads addresses with nothing but white space between them, as Postfix
// does; none where there are others.
func apart(s string) []Item {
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

// wordEnd is where white space follows, but not within quotes.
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

// parsePlain reads an item that is no address.
func parsePlain(s string) (Item, error) {
	switch s[0] {
	case '|':
		text := strings.TrimSpace(s[1:])
		if inside, ok := unquote(text); ok { // |"command argument"
			text = strings.TrimSpace(inside)
		}
		if text == "" {
			return Item{}, errors.New("missing command after |")
		}
		return Item{Kind: Command, Text: policy.Command(text)}, nil
	case '/':
		path, err := policy.Path(s)
		return Item{Kind: File, Text: path}, err
	}
	kind, text, ok := special(s)
	text = strings.TrimSpace(text)
	switch {
	case !ok:
		return Item{}, errors.New("unknown directive; expected :include:, :fail:, :defer:, :unknown: or :blackhole:")
	case kind == Include:
		if inside, quoted := unquote(text); quoted {
			text = inside
		}
		if !strings.HasPrefix(text, "/") {
			return Item{}, errors.New("expected an absolute path")
		}
		path, err := policy.Path(text)
		return Item{Kind: Include, Text: path}, err
	case kind == Blackhole && text != "":
		return Item{}, errors.New("only a comma may follow :blackhole:")
	}
	return Item{Kind: kind, Text: words(text)}, nil
}

// unquote is the inside of a text that is one quoted string.
func unquote(s string) (string, bool) {
	if len(s) < 2 || s[0] != '"' {
		return "", false
	}
	inside, rest, ok := cutQuoted(s)
	return inside, ok && rest == ""
}

// cutQuoted reads the quoted string that s begins with.
func cutQuoted(s string) (inside, rest string, ok bool) {
	var b strings.Builder
	for i := 1; i < len(s); i++ {
		switch s[i] {
		case '"':
			return b.String(), s[i+1:], true
		case '\\':
			if i++; i < len(s) {
				b.WriteByte(s[i])
			}
		default:
			b.WriteByte(s[i])
		}
	}
	return "", "", false
}

func shorten(s string) string {
	const most = 60
	if line, _, more := strings.Cut(s, "\n"); more || len(line) > most {
		return line[:min(len(line), most)] + "…"
	}
	return s
}
