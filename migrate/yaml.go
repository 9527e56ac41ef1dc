package migrate

import (
	"fmt"
	"strings"

	"quorumta/internal/lazyregexp"
)

// Mapping is an ordered YAML mapping. Values are strings, numbers, booleans, string lists, rows and row lists.
// With omits empty values. A key without a name is not written; it holds the source Line of a rule.
type Mapping []Key

// Key is a key-value pair in a Mapping.
type Key struct {
	Name  string
	Value any
}

// maxLineLength is the length above which a row is written in block style.
const maxLineLength = 150

// With returns the row with the key appended, unless value is empty.
func (m Mapping) With(name string, value any) Mapping {
	if isEmpty(value) {
		return m
	}
	return append(m, Key{name, value})
}

// Get returns the value of the named key, or nil.
func (m Mapping) Get(name string) any {
	for _, k := range m {
		if k.Name == name {
			return k.Value
		}
	}
	return nil
}

// isEmpty reports whether value is a zero value or an empty list, which With omits.
func isEmpty(value any) bool {
	switch v := value.(type) {
	case nil:
		return true
	case string:
		return v == ""
	case []string:
		return len(v) == 0
	case []Mapping:
		return len(v) == 0
	case Mapping:
		return v == nil // an empty non-nil row is meaningful, as in mx: {}
	case bool:
		return !v
	case int:
		return v == 0
	}
	return false
}

// writeKey writes a key and its value, in flow style if that is readable and in block style otherwise. prefix starts
// the first line, and indent is the indentation of the key. A key with an empty name holds a source position and is
// not written.
func writeKey(b *strings.Builder, k Key, prefix, indent string) {
	if k.Name == "" {
		return
	}
	line := formatKey(k.Name) + ": " + formatFlow(k.Value)
	rows, isList := k.Value.([]Mapping)
	row, isRow := k.Value.(Mapping)
	limit := maxLineLength
	if indent == "" {
		limit = 100
	}
	switch {
	case isList && (indent == "" || len(indent)+len(line) > limit || k.Name == "rcpt" || k.Name == "connect" || k.Name == "content"):
		fmt.Fprintf(b, "%s%s:\n", prefix, formatKey(k.Name))
		for _, row := range rows {
			writeListItem(b, row, indent+"  ")
		}
	case isRow && len(row) > 0 && (len(indent)+len(line) > limit || k.Name == "policy"):
		fmt.Fprintf(b, "%s%s:\n", prefix, formatKey(k.Name))
		for _, inner := range row {
			writeKey(b, inner, indent+"  ", indent+"  ")
		}
	default:
		fmt.Fprintf(b, "%s%s\n", prefix, line)
	}
}

// writeListItem writes row as an item of a YAML block sequence.
func writeListItem(b *strings.Builder, row Mapping, indent string) {
	if line := formatFlow(row); len(indent)+len(line) < maxLineLength {
		fmt.Fprintf(b, "%s- %s\n", indent, line)
		return
	}
	prefix := indent + "- "
	for _, k := range row {
		writeKey(b, k, prefix, indent+"  ")
		prefix = indent + "  "
	}
}

// formatFlow formats value in single-line YAML flow style.
func formatFlow(value any) string {
	var parts []string
	switch v := value.(type) {
	case Mapping:
		for _, k := range v {
			if k.Name != "" {
				parts = append(parts, formatKey(k.Name)+": "+formatFlow(k.Value))
			}
		}
		return "{" + strings.Join(parts, ", ") + "}"
	case []Mapping:
		for _, row := range v {
			parts = append(parts, formatFlow(row))
		}
		return "[" + strings.Join(parts, ", ") + "]"
	case []string:
		for _, s := range v {
			parts = append(parts, formatScalar(s))
		}
		return "[" + strings.Join(parts, ", ") + "]"
	case string:
		return formatScalar(v)
	}
	return fmt.Sprint(value)
}

var (
	// plainScalar matches strings whose characters need no quoting in either YAML style.
	plainScalar = lazyregexp.New(`^[\w./$(+][^\x00-\x1f\x7f,\[\]{}"'#]*$`)
	// plainKey matches keys that need no quoting.
	plainKey = lazyregexp.New(`^[A-Za-z_][\w.-]*$`)
)

// formatKey returns name as a YAML key, quoted if necessary.
func formatKey(name string) string {
	if plainKey.MatchString(name) {
		return name
	}
	return formatScalar(name)
}

// formatScalar returns s as a YAML scalar with the simplest quoting that preserves it.
func formatScalar(s string) string {
	switch {
	case plainScalar.MatchString(s) && !strings.Contains(s, ": ") && !strings.Contains(s, "?") &&
		!strings.HasSuffix(s, ":") && !strings.HasSuffix(s, " ") && strings.Count(s, ":") < 2:
		return s
	case !strings.ContainsAny(s, "\"\\\n\r\t") && !needsEscapes(s):
		return `"` + s + `"`
	case !needsEscapes(s):
		return "'" + strings.ReplaceAll(s, "'", "''") + "'"
	}
	return doubleQuoted(s)
}

// needsEscapes reports whether s contains control characters, line separators or invalid UTF-8.
func needsEscapes(s string) bool {
	return strings.ContainsFunc(s, func(r rune) bool {
		return r < ' ' || r == 0x7f || r == 0xfffd || r == 0x85 || r == 0x2028 || r == 0x2029
	})
}

// doubleQuoted returns s as a double-quoted YAML scalar with escape sequences.
func doubleQuoted(s string) string {
	var b strings.Builder
	b.WriteByte('"')
	for _, r := range s {
		switch {
		case r == '"' || r == '\\':
			b.WriteString(`\` + string(r))
		case needsEscapes(string(r)):
			fmt.Fprintf(&b, `\u%04X`, r)
		default:
			b.WriteRune(r)
		}
	}
	b.WriteByte('"')
	return b.String()
}
