package table

import (
	"bytes"
	"iter"

	"quorumta/internal/system/textfile"
)

// Texts calls visit with the line number and the value of each entry that a lookup can return unchanged, until
// visit returns false.
func (f *File) Texts(visit func(line int, text string) bool) {
	visitTexts(f.current.Load().content, visit)
}

// Values yields the values that File.Texts visits, for any table that is held in memory. For pairs, File is ""
// and each pair counts as a line.
func Values(t Table) iter.Seq[Result] {
	return func(yield func(Result) bool) {
		more := true
		for path, c := range contents(t) {
			visitTexts(c, func(line int, text string) bool {
				more = yield(Result{Text: text, File: path, Line: line})
				return more
			})
			if !more {
				return
			}
		}
	}
}

// KeyEntries is like Values, but yields only the valid entries of a key table. Their keys are as written, apart from
// the table's tag and valid quotes.
func KeyEntries(t Table) iter.Seq[Result] {
	return func(yield func(Result) bool) {
		for path, c := range contents(t) {
			e, ok := c.(*entries)
			if !ok {
				continue
			}
			for x := range e.all {
				if checkSeparator(x.text, x.key, x.value, e.o) != nil || validateKey(x.key, e.o.Form) != nil {
					continue
				}
				if hasPrefixFold(x.key, e.o.Tag) {
					x.key = x.key[len(e.o.Tag):]
				}
				if !yield(Result{Key: string(x.key), Text: string(x.value), File: path, Line: x.line}) {
					return
				}
			}
		}
	}
}

// NormalizeKey returns the form in which a key table compares keys.
func NormalizeKey(key string) string {
	var buf [256]byte
	if normalized := normalizeKey(buf[:0], []byte(key)); string(normalized) != key {
		return string(normalized)
	}
	return key
}

// contents yields the path and the content of each loaded file of a table. The path of pairs is "".
func contents(t Table) iter.Seq2[string, content] {
	return func(yield func(string, content) bool) {
		var files []*File
		switch t := t.(type) {
		case constant:
			yield("", t.content)
		case *File:
			files = append(files, t)
		case *Lazy:
			files = append(files, t.file.Load())
		case *Domains:
			files = t.loadedFiles()
		}
		for _, f := range files {
			if f != nil && !yield(f.path, f.current.Load().content) {
				return
			}
		}
	}
}

// visitTexts implements File.Texts.
func visitTexts(c content, visit func(line int, text string) bool) {
	switch c := c.(type) {
	case *entries:
		c.visitTexts(visit)
	case *nets:
		c.visitTexts(func(line int, text string) bool { return visit(line, stripComment(text)) })
	case rules:
		for _, r := range c {
			if r.end == 0 && r.text == nil && !visit(r.line, r.literal) {
				return
			}
		}
	}
}

// visitTexts implements File.Texts for a hash table.
func (e *entries) visitTexts(visit func(line int, text string) bool) {
	for x := range e.all {
		if !visit(x.line, string(x.value)) {
			return
		}
	}
}

// rawEntry is the text of an entry, its parts and its first line.
type rawEntry struct {
	text, key, value []byte
	line             int
}

// all yields the entries that apply to the table, in the order of the file.
func (e *entries) all(yield func(rawEntry) bool) {
	var buf [256]byte
	line, counted := 1, 0
	for at := 0; ; {
		begin, entry, after, ok := nextEntry(e.text, at, e.o.Single)
		if !ok {
			return
		}
		line += bytes.Count(e.text[counted:begin], []byte("\n"))
		at, counted = after, begin
		if e.o.Single {
			entry = bytes.TrimLeft(entry, " \t")
		}
		key, value, err := splitEntry(entry, e.o.Tag)
		if err != nil {
			continue
		}
		applies := e.o.Tag == "" && e.o.Form != Nets
		if !applies {
			_, applies = e.indexKey(buf[:0], key)
		}
		if applies && !yield(rawEntry{entry, key, value, line}) {
			return
		}
	}
}

// Scan calls visit with the key or pattern and the value of each entry in a file, without indexing it. It skips
// whatever is unreadable or invalid, which Open reports.
func Scan(path string, o Options, visit func(key, value string)) {
	if _, err := (&File{path: path}).stat(); err != nil {
		return
	}
	text, _ := textfile.Read(path)
	text = textfile.NormalizeSpaces(text)
	for at := 0; ; {
		_, entry, after, ok := nextEntry(text, at, o.Single)
		if !ok {
			return
		}
		at = after
		entry = bytes.TrimLeft(entry, " \t")
		if o.Form == Patterns {
			if pattern, _, value, err := cutPattern(string(entry)); err == nil {
				visit(pattern, value)
			}
		} else if key, value, err := splitEntry(entry, o.Tag); err == nil {
			if hasPrefixFold(key, o.Tag) {
				key = key[len(o.Tag):]
			}
			visit(string(key), string(value))
		}
	}
}
