package api

import (
	"fmt"
	"html"
	"strings"

	"quorumta/mail"
)

const (
	// maxPlaceholders limits the placeholders in all templates of a batch.
	maxPlaceholders = 10_000
	// maxPlaceholderName limits the length of a placeholder's name.
	maxPlaceholderName = 100
)

// template is a field of a batch in which {{name}} stands for a value of the recipient.
type template struct {
	// field names it in errors. Values are escaped if html is set.
	field string
	html  bool
	// pieces alternate between literal text and the name of a value.
	pieces []string
	// literal is the length of the literal text, and uses counts the placeholders by name.
	literal int64
	uses    []placeholderUse
}

type placeholderUse struct {
	name  string
	count int64
}

// parseTemplate parses a field. It subtracts its placeholders from *budget, and stops as soon as
// that is negative.
func parseTemplate(field, text string, budget *int) *template {
	t, index := &template{field: field}, map[string]int{}
	from := 0
	for at := 0; *budget >= 0; {
		i := strings.Index(text[at:], "{{")
		if i < 0 {
			break
		}
		at += i
		name, length := placeholderAt(text[at:])
		if name == "" {
			at++
			continue
		}
		if _, known := index[name]; !known {
			index[name], t.uses = len(t.uses), append(t.uses, placeholderUse{name: name})
		}
		t.uses[index[name]].count++
		t.pieces, t.literal = append(t.pieces, text[from:at], name), t.literal+int64(at-from)
		at += length
		from = at
		*budget--
	}
	t.pieces, t.literal = append(t.pieces, text[from:]), t.literal+int64(len(text)-from)
	return t
}

// placeholderAt returns the name and the length of the placeholder at the start of text, which
// begins with "{{". The name is empty if there is none.
func placeholderAt(text string) (name string, length int) {
	rest := strings.TrimLeft(text[2:], " ")
	n := 0
	for n < len(rest) && n < maxPlaceholderName && isNameByte(rest[n]) {
		n++
	}
	after, closed := strings.CutPrefix(strings.TrimLeft(rest[n:], " "), "}}")
	if !closed {
		return "", 0
	}
	return rest[:n], len(text) - len(after)
}

func isNameByte(b byte) bool {
	return 'a' <= b && b <= 'z' || 'A' <= b && b <= 'Z' || '0' <= b && b <= '9' || b == '_' || b == '.' || b == '-'
}

// size returns the length of what expand would return, in time proportional to the values alone.
// It fails if a value is missing.
func (t *template) size(values map[string]string) (int64, error) {
	size := t.literal
	for _, use := range t.uses {
		value, ok := values[use.name]
		if !ok {
			return 0, fmt.Errorf("values: %s is missing, but %s contains {{%s}}", use.name, mail.Printable(t.field), use.name)
		}
		length := len(value)
		if t.html { // as html.EscapeString does
			length += 3*(strings.Count(value, "<")+strings.Count(value, ">")) +
				4*(strings.Count(value, "&")+strings.Count(value, "'")+strings.Count(value, `"`))
		}
		size += use.count * int64(length)
	}
	return size, nil
}

// expand returns the text with the values filled in.
func (t *template) expand(values map[string]string) string {
	if len(t.pieces) == 1 {
		return t.pieces[0]
	}
	var b strings.Builder
	size, _ := t.size(values) // checked with the whole batch
	b.Grow(int(size))
	for i, piece := range t.pieces {
		if i%2 == 1 {
			if piece = values[piece]; t.html {
				piece = html.EscapeString(piece)
			}
		}
		b.WriteString(piece)
	}
	return b.String()
}
