package table

import (
	"bytes"
	"iter"
	"slices"
)

// Entry is an entry in the text of a table with keys and values.
type Entry struct {
	// Key is normalized, as for a lookup.
	Key, Value string
	// begin and end are the offsets of its lines.
	begin, end int
}

// Entries yields the valid entries in text, including those with a duplicate key.
func Entries(text []byte) iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		for at := 0; ; {
			begin, entry, after, ok := nextEntry(text, at, false)
			if !ok {
				return
			}
			at = after
			key, value, err := splitEntry(entry, "")
			if err == nil && len(key) > 0 && !yield(Entry{string(normalizeKey(nil, key)), string(value), begin, after}) {
				return
			}
		}
	}
}

// Get returns the value that a lookup of exactly this key finds in text.
func Get(text []byte, key string) (value string, ok bool) {
	key = string(normalizeKey(nil, []byte(key)))
	for e := range Entries(text) {
		if e.Key == key {
			return e.Value, true
		}
	}
	return "", false
}

// Replace returns text with line in place of all entries for key, or appended if there are none. An empty line
// deletes the entries.
func Replace(text []byte, key, line string) []byte {
	key = string(normalizeKey(nil, []byte(key)))
	if line != "" {
		line += "\n"
	}
	var out []byte
	copied := 0
	for e := range Entries(text) {
		if e.Key == key {
			out = append(append(out, text[copied:e.begin]...), line...)
			copied = e.end
			line = ""
		}
	}
	out = append(out, text[copied:]...)
	if line != "" && len(out) > 0 && !bytes.HasSuffix(out, []byte("\n")) {
		line = "\n" + line
	}
	return slices.Concat(out, []byte(line))
}
