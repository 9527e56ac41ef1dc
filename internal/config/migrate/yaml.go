package migrate

import (
	"fmt"
	"regexp"
	"strings"
)

// Row is a mapping whose keys stay in their order. Values are texts, numbers, bools,
// lists of texts, rows and lists of rows. A key whose value is empty is left out. One
// without a name is not written: it has the Line that a rule comes from.
type Row []Key

// Key is a key of a row.
type Key struct {
	Name  string
	Value any
}

// longest is the length up to which a row stands on one line.
const longest = 150

// With is the row with one more key, unless the value says nothing.
func (r Row) With(name string, value any) Row {
	if silent(value) {
		return r
	}
	return append(r, Key{name, value})
}

// Get is a key's value, nil where there is none.
func (r Row) Get(name string) any {
	for _, k := range r {
		if k.Name == name {
			return k.Value
		}
	}
	return nil
}

func silent(value any) bool {
	switch v := value.(type) {
	case nil:
		return true
	case string:
		return v == ""
	case []string:
		return len(v) == 0
	case []Row:
		return len(v) == 0
	case Row:
		return v == nil // one that is there and empty says something: mx: {}
	case bool:
		return !v
	case int:
		return v == 0
	}
	return false
}

// print writes a row as the sections of a file.
func (r Row) print(b *strings.Builder) {
	for _, k := range r {
		write(b, k, "", "")
	}
}

// write writes a key: on one line if that can be read, else in a block.
func write(b *strings.Builder, k Key, lead, indent string) {
	if k.Name == "" {
		return
	}
	line := key(k.Name) + ": " + flow(k.Value)
	rows, isList := k.Value.([]Row)
	row, isRow := k.Value.(Row)
	most := longest
	if indent == "" {
		most = 100
	}
	switch {
	case isList && (indent == "" || len(indent)+len(line) > most || k.Name == "rcpt" || k.Name == "connect" || k.Name == "content"):
		fmt.Fprintf(b, "%s%s:\n", lead, key(k.Name))
		for _, row := range rows {
			item(b, row, indent+"  ")
		}
	case isRow && len(row) > 0 && (len(indent)+len(line) > most || k.Name == "policy"):
		fmt.Fprintf(b, "%s%s:\n", lead, key(k.Name))
		for _, inner := range row {
			write(b, inner, indent+"  ", indent+"  ")
		}
	default:
		fmt.Fprintf(b, "%s%s\n", lead, line)
	}
}

// item writes a row of a list.
func item(b *strings.Builder, row Row, indent string) {
	if line := flow(row); len(indent)+len(line) < longest {
		fmt.Fprintf(b, "%s- %s\n", indent, line)
		return
	}
	lead := indent + "- "
	for _, k := range row {
		write(b, k, lead, indent+"  ")
		lead = indent + "  "
	}
}

// flow writes a value within a line.
func flow(value any) string {
	var parts []string
	switch v := value.(type) {
	case Row:
		for _, k := range v {
			if k.Name != "" {
				parts = append(parts, key(k.Name)+": "+flow(k.Value))
			}
		}
		return "{" + strings.Join(parts, ", ") + "}"
	case []Row:
		for _, row := range v {
			parts = append(parts, flow(row))
		}
		return "[" + strings.Join(parts, ", ") + "]"
	case []string:
		for _, s := range v {
			parts = append(parts, scalar(s))
		}
		return "[" + strings.Join(parts, ", ") + "]"
	case string:
		return scalar(v)
	}
	return fmt.Sprint(value)
}

var (
	// plain is what needs no quotes wherever it stands.
	plain = regexp.MustCompile(`^[\w./$(+][^\x00-\x1f\x7f,\[\]{}"'#]*$`)
	// word is a key that needs none.
	word = regexp.MustCompile(`^[A-Za-z_][\w.-]*$`)
)

func key(name string) string {
	if word.MatchString(name) {
		return name
	}
	return scalar(name)
}

func scalar(s string) string {
	switch {
	case plain.MatchString(s) && !strings.Contains(s, ": ") && !strings.Contains(s, "?") && !strings.HasSuffix(s, ":") && !strings.HasSuffix(s, " ") && strings.Count(s, ":") < 2:
		return s
	case !strings.ContainsAny(s, "\"\\\n\r\t") && !control(s):
		return `"` + s + `"`
	case !control(s):
		return "'" + strings.ReplaceAll(s, "'", "''") + "'"
	}
	return doubleQuoted(s)
}

func control(s string) bool {
	return strings.ContainsFunc(s, func(r rune) bool {
		return r < ' ' || r == 0x7f || r == 0xfffd || r == 0x85 || r == 0x2028 || r == 0x2029
	})
}

// doubleQuoted writes a text with characters that only escapes can carry.
func doubleQuoted(s string) string {
	var b strings.Builder
	b.WriteByte('"')
	for _, r := range s {
		switch {
		case r == '"' || r == '\\':
			b.WriteString(`\` + string(r))
		case control(string(r)):
			fmt.Fprintf(&b, `\u%04X`, r)
		default:
			b.WriteRune(r)
		}
	}
	b.WriteByte('"')
	return b.String()
}
