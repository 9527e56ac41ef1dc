package aliases

import (
	"cmp"
	"fmt"
	"hash/maphash"
	"slices"
	"strings"

	"quorumta/internal/memo"
	"quorumta/mail"
)

// Entry is one entry of an alias file.
type Entry struct {
	// Line is its first line, starting at 1.
	Line int `json:"Line"`
	// Items is the unparsed list.
	Items string `json:"Items"`
}

// Table is a parsed alias file. It stores only the text and an index into it, because files may have millions
// of entries.
type Table struct {
	text string
	seed maphash.Seed
	// index is sorted by hash and then by offset.
	index []indexEntry
	// invalidLines counts the invalid lines.
	invalidLines int
	// unparsable holds the line of each entry whose items are invalid, by its key.
	unparsable map[string]int
	derived    memo.Results
}

// indexEntry is an index entry: the hash of a key and the entry's offset and line.
type indexEntry struct {
	hash         uint64
	offset, line uint32
}

// LineProblem is a problem on one line of a file.
type LineProblem struct {
	Line    int    `json:"Line"`
	Message string `json:"What"`
	// Harmless is set if the entry may work as it is meant anyway.
	Harmless bool `json:"Harmless"`
}

// String formats the fault as "line: what".
func (f LineProblem) String() string { return fmt.Sprintf("%d: %s", f.Line, f.Message) }

// ParseTable parses an alias file. Invalid lines are skipped and returned as faults.
func ParseTable(text string) (*Table, []LineProblem) {
	t := &Table{text: text, seed: maphash.MakeSeed(), unparsable: map[string]int{}}
	var errs []LineProblem
	report := func(line int, msg string) { errs = append(errs, LineProblem{Line: line, Message: msg}) }
	reportInvalid := func(line int, msg string) {
		t.invalidLines++
		report(line, msg)
	}
	scanEntries(text, func(at, line int, entry string) bool {
		key, items, err := cutKey(entry)
		if err != nil {
			reportInvalid(line, err.Error())
			return true
		}
		key = NormalizeKey(key)
		if key == "" || strings.TrimSpace(items) == "" {
			reportInvalid(line, "expected an entry of the form name: targets")
			return true
		}
		t.index = append(t.index, indexEntry{maphash.String(t.seed, key), uint32(at), uint32(line)})
		if parsed, err := Parse(items); err != nil {
			report(line, err.Error()) // mail to this alias is deferred
			t.unparsable[strings.Clone(key)] = line
		} else if slices.ContainsFunc(parsed, isQuotedList) {
			report(line, "a quoted list of addresses counts as one address; remove the quotes")
		}
		return true
	}, reportInvalid)
	t.index = slices.Clip(t.index)
	slices.SortFunc(t.index, func(a, b indexEntry) int { return cmp.Or(cmp.Compare(a.hash, b.hash), cmp.Compare(a.offset, b.offset)) })
	for i := 1; i < len(t.index); i++ {
		if t.index[i].hash != t.index[i-1].hash {
			continue
		}
		key, repeated := t.entryAt(t.index[i])
		if first, ok := t.Find(key); ok && first.Line != int(t.index[i].line) {
			message := fmt.Sprintf("duplicate entry for %s; the one on line %d is used", key, first.Line)
			errs = append(errs, LineProblem{
				Line: repeated.Line, Message: message, Harmless: strings.TrimSpace(repeated.Items) == strings.TrimSpace(first.Items),
			})
		}
	}
	sortByLine(errs)
	return t, errs
}

// Stats returns the number of entries and of skipped lines, and the line of each alias whose mail is deferred because
// its items are invalid. The caller must not change the map.
func (t *Table) Stats() (entries, skipped int, deferred map[string]int) {
	return len(t.index), t.invalidLines, t.unparsable
}

// Derived returns the store for the results of examining the table, which all files with its content share.
func (t *Table) Derived() *memo.Results { return &t.derived }

// Includes returns the entries that may include a file, ordered by line. The caller must not change them.
func (t *Table) Includes() []Entry {
	type key struct{}
	return memo.Derive(&t.derived, key{}, func() (found []Entry) {
		if !strings.Contains(t.text, ":include:") {
			return nil
		}
		for _, e := range t.All {
			if strings.Contains(e.Items, ":include:") {
				found = append(found, e)
			}
		}
		slices.SortFunc(found, func(a, b Entry) int { return cmp.Compare(a.Line, b.Line) })
		return found
	})
}

// IsBlank reports whether the file has only white space.
func (t *Table) IsBlank() bool { return strings.TrimSpace(t.text) == "" }

// isQuotedList reports whether an item looks like several addresses that a spreadsheet has quoted as one cell.
func isQuotedList(i Item) bool {
	return strings.Contains(i.Address.Local, "@") && strings.ContainsAny(i.Address.Local, ",;")
}

// Find returns the entry for a key that was normalized with NormalizeKey.
func (t *Table) Find(key string) (Entry, bool) {
	hash := maphash.String(t.seed, key)
	i, _ := slices.BinarySearchFunc(t.index, hash, func(p indexEntry, hash uint64) int { return cmp.Compare(p.hash, hash) })
	for ; i < len(t.index) && t.index[i].hash == hash; i++ {
		if k, e := t.entryAt(t.index[i]); k == key {
			return e, true
		}
	}
	return Entry{}, false
}

// All iterates over the entries in no particular order, skipping duplicates.
func (t *Table) All(yield func(key string, e Entry) bool) {
	for i, p := range t.index {
		key, e := t.entryAt(p)
		first := e
		// Duplicate keys have the same hash, and only the entry that Find returns counts.
		if i > 0 && t.index[i-1].hash == p.hash {
			first, _ = t.Find(key)
		}
		if first.Line == e.Line && !yield(key, e) {
			return
		}
	}
}

// entryAt parses the entry at p and returns it with its normalized key.
func (t *Table) entryAt(p indexEntry) (key string, e Entry) {
	scanEntries(t.text[p.offset:], func(_, _ int, entry string) bool {
		key, e.Items, _ = cutKey(entry)
		return false
	}, func(int, string) {})
	e.Line = int(p.line)
	return NormalizeKey(key), e
}

// scanEntries calls yield with the offset, line number and unfolded text of each entry, until yield returns
// false.
func scanEntries(text string, yield func(at, line int, entry string) bool, report func(line int, msg string)) {
	entry := ""
	more := strings.Builder{} // more accumulates a multiline entry
	at := 0
	startLine := 0
	number := 0
	offset := 0
	end := func() bool {
		if startLine == 0 {
			return true
		}
		if more.Len() > 0 {
			entry = more.String()
			more.Reset()
		}
		return yield(at, startLine, entry)
	}
	for line := range strings.Lines(text) {
		number++
		lineOffset := offset
		offset += len(line)
		line = strings.TrimRight(line, "\r\n")
		trimmed := strings.TrimLeft(line, " \t")
		if trimmed == "" || trimmed[0] == '#' {
			continue
		}
		switch {
		case trimmed == line:
			if !end() {
				return
			}
			at = lineOffset
			startLine = number
			entry = line
		case startLine == 0:
			report(number, "the line begins with whitespace, but there is no entry for it to continue")
		default:
			if more.Len() == 0 {
				more.WriteString(entry)
			}
			more.WriteString(" " + trimmed)
		}
	}
	end()
}

// cutKey splits an entry into key and items at a colon or white space.
func cutKey(text string) (key, items string, err error) {
	rest := text
	if strings.HasPrefix(text, `"`) {
		inside, after, ok := cutQuoted(text)
		if !ok {
			return "", "", fmt.Errorf("%q: missing closing quote", shorten(text))
		}
		key = inside
		rest = after
	}
	end := strings.IndexAny(rest, ": \t")
	if end < 0 {
		return "", "", fmt.Errorf("%q: expected an entry of the form name: targets", shorten(text))
	}
	unquoted := rest[:end]
	key += unquoted
	rest = strings.TrimLeft(rest[end:], " \t")
	if strings.ContainsAny(unquoted, ",;") || strings.IndexAny(rest, ",;") == 0 {
		return "", "", fmt.Errorf("%q: separate the name from its targets with a colon, not a comma or semicolon", shorten(text))
	}
	if after, colon := strings.CutPrefix(rest, ":"); colon && !startsWithDirective(rest) {
		rest = after
	}
	return key, rest, nil
}

// startsWithDirective reports whether s starts with a keyword such as ":fail:".
func startsWithDirective(s string) bool {
	_, _, ok := cutDirective(s)
	return ok
}

// NormalizeKey normalizes a key for comparison: lowercase, with the domain in ASCII.
func NormalizeKey(key string) string {
	at := strings.LastIndexByte(key, '@')
	if at < 0 {
		return strings.ToLower(key)
	}
	if name, err := (mail.Address{Local: "x", Domain: key[at+1:]}).HostName(); err == nil {
		return strings.ToLower(key[:at+1] + name)
	}
	return strings.ToLower(key)
}
