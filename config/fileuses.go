package config

import (
	"fmt"
	"slices"
	"strings"
	"unicode"

	"quorumta/config/schema"
	"quorumta/config/strict"
)

// SigningKeyUse is the use of a key for DKIM or ARC.
const SigningKeyUse = "dkim[].key"

// UsesOf returns the ways in which f uses the content of the files that ref names. The first is the key of ref without
// its indexes, followed by the format of a table. The others are the keys, also without indexes, that query that table.
func (f *File) UsesOf(ref FileRef) []string {
	use := listIndex.ReplaceAllString(ref.Key, "[]")
	if use == "arc[].key" {
		return []string{SigningKeyUse}
	}
	section, rest, _ := strings.Cut(use, ".")
	if section == "nets" || section == "lists" {
		return append([]string{use}, f.readersOf(section, strings.TrimSuffix(rest, ".file"))...)
	}
	for i, l := range f.Lookups {
		if !strings.HasPrefix(ref.Key, fmt.Sprintf("lookups[%d].", i)) {
			continue
		}
		format := []string{use, l.Form, l.Tag}
		if l.SQL != nil {
			format = append(format, l.SQL.Driver)
		}
		use = strings.TrimSpace(strings.Join(format, " "))
		if !strings.HasSuffix(ref.Key, "_file") { // such a file has the credentials for a server, and not the entries
			return append([]string{use}, f.readersOf("lookups", l.Name)...)
		}
	}
	return []string{use}
}

// readersOf returns the keys, without indexes, whose values may query a table in the section lookups, nets or lists.
func (f *File) readersOf(section, name string) (keys []string) {
	isSeparator := func(c rune) bool { return c != '_' && c != '-' && !unicode.IsLetter(c) && !unicode.IsDigit(c) }
	schema.Visit(Schema(), f, func(v schema.Value) {
		inExpression := strings.Contains(v.Text, section) && slices.Contains(strings.FieldsFunc(v.Text, isSeparator), name)
		byName := v.Key.Name == section && v.Text == name
		isPlainPath := v.IsPath() && v.Key.Form != strict.Expression
		if byName || (inExpression && !isPlainPath) {
			keys = append(keys, listIndex.ReplaceAllString(v.Path, "[]"))
		}
	})
	return keys
}
