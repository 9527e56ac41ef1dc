package sendapi

import (
	"fmt"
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
	// field names it in errors.
	field string
	// texts holds the literal text before each of the placeholders, and after the last.
	texts        []string
	placeholders []placeholder
	// literalBytes is the length of the literal text, and uses counts equal placeholders.
	literalBytes int64
	uses         []placeholderUse
}

// placeholder stands for the named value of a recipient.
type placeholder struct {
	name string
	escaping
}

type placeholderUse struct {
	placeholder
	count int64
}

// parseTemplate parses a field. It subtracts its placeholders from *budget, and stops as soon as
// that is negative. The name of the field determines how values are escaped.
func parseTemplate(field, text string, budget *int) *template {
	t := &template{field: field}
	index := map[placeholder]int{}
	from := 0
	escape := verbatim
	if field == "html" {
		escape = inHTML
	}
	hasLinks := headerHasLinks(strings.TrimPrefix(field, "headers."))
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
		if hasLinks {
			escape = linkEscaping(escape, text[from:at])
		}
		p := placeholder{name, escape}
		if _, known := index[p]; !known {
			index[p] = len(t.uses)
			t.uses = append(t.uses, placeholderUse{placeholder: p})
		}
		t.uses[index[p]].count++
		t.texts = append(t.texts, text[from:at])
		t.placeholders = append(t.placeholders, p)
		t.literalBytes = t.literalBytes + int64(at-from)
		at += length
		from = at
		*budget--
	}
	t.texts = append(t.texts, text[from:])
	t.literalBytes = t.literalBytes + int64(len(text)-from)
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
	return ('a' <= b && b <= 'z') || ('A' <= b && b <= 'Z') || ('0' <= b && b <= '9') || b == '_' || b == '.' || b == '-'
}

// size returns the length of what expand would return, in time proportional to the values alone.
// It fails if a value is missing.
func (t *template) size(values map[string]string) (int64, error) {
	size := t.literalBytes
	for _, use := range t.uses {
		value, ok := values[use.name]
		if !ok {
			return 0, fmt.Errorf("values: %q is missing, but the field %q contains the placeholder {{%s}}", use.name, mail.Printable(t.field), use.name)
		}
		size += use.count * int64(use.length(value))
	}
	return size, nil
}

// expand returns the text with the values filled in.
func (t *template) expand(values map[string]string) string {
	if len(t.placeholders) == 0 {
		return t.texts[0]
	}
	var b strings.Builder
	size, _ := t.size(values) // checked with the whole batch
	b.Grow(int(size))
	for i, p := range t.placeholders {
		b.WriteString(t.texts[i])
		p.write(&b, values[p.name])
	}
	b.WriteString(t.texts[len(t.placeholders)])
	return b.String()
}
