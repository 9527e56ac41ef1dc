package table

import (
	"bytes"
	"iter"

	"quorumta/internal/memo"
	"quorumta/internal/textfile"
)

// VisitValues calls visit with the line number and the value of each entry that a lookup can return unchanged, until
// visit returns false.
func (f *File) VisitValues(visit func(line int, text string) bool) {
	visitValues(f.current.Load().content, func(r Result) bool { return visit(r.Line, r.Text) })
}

// Values yields the values that File.VisitValues visits, with their keys, for any table that is held in memory. For pairs, File is ""
// and each pair counts as a line.
func Values(t Table) iter.Seq[Result] {
	return func(yield func(Result) bool) {
		more := true
		for path, c := range contents(t) {
			visitValues(c, func(r Result) bool {
				r.File = path
				more = yield(r)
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
		if c, ok := t.(staticTable); ok {
			yield("", c.content)
		}
		for _, f := range filesOf(t) {
			if !yield(f.path, f.current.Load().content) {
				return
			}
		}
	}
}

// filesOf returns the loaded files of a table.
func filesOf(t Table) []*File {
	switch t := t.(type) {
	case *File:
		return []*File{t}
	case *Lazy:
		if f := t.file.Load(); f != nil {
			return []*File{f}
		}
	case *Domains:
		return t.loadedFiles()
	}
	return nil
}

// Problems returns all invalid lines of a table that is held in memory, and all valid lines that have no effect or only
// a part of it. For pairs, File is "" and each pair counts as a line.
func Problems(t Table) (skipped, ineffective LineErrors) {
	switch t := t.(type) {
	case staticTable:
		return nil, t.ineffective
	case *Domains:
		skipped = t.brokenFiles()
	}
	for _, f := range filesOf(t) {
		v := f.current.Load()
		errs, warnings := v.parsed.allProblems(f.o)
		skipped = append(skipped, errs.forFile(f.path)...)
		ineffective = append(ineffective, warnings.forFile(f.path)...)
	}
	return skipped, ineffective
}

// allProblems returns the errors and the warnings without truncating them. o must have the file's format. If any were
// omitted, it parses the text again and caches the result.
func (p *parsedFile) allProblems(o Options) (errs, warnings errorCollector) {
	if p.errs.omitted+p.warnings.omitted == 0 {
		return p.errs, p.warnings
	}
	type key struct{}
	both := memo.Derive(&p.derived, key{}, func() [2]errorCollector {
		_, errs, warnings := parse(p.text, o, true)
		warnAboutEncoding(p.text, &errs, &warnings)
		return [2]errorCollector{errs, warnings}
	})
	return both[0], both[1]
}

// visitValues implements File.VisitValues.
func visitValues(c content, visit func(Result) bool) {
	switch c := c.(type) {
	case *entries:
		c.visitValues(visit)
	case *nets:
		c.visitValues(func(r Result) bool {
			r.Text = stripComment(r.Text)
			return visit(r)
		})
	case rules:
		for _, r := range c {
			if r.end == 0 && r.text == nil && !visit(Result{Key: r.source, Text: r.literal, Line: r.line}) {
				return
			}
		}
	}
}

// visitValues implements File.VisitValues for a hash table.
func (e *entries) visitValues(visit func(Result) bool) {
	for x := range e.all {
		if !visit(Result{Key: string(x.key), Text: string(x.value), Line: x.line}) {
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
	line := 1
	countedOffset := 0
	for at := 0; ; {
		begin, entry, nextOffset, ok := nextEntry(e.text, at, e.o.SingleLine)
		if !ok {
			return
		}
		line += bytes.Count(e.text[countedOffset:begin], []byte("\n"))
		at = nextOffset
		countedOffset = begin
		if e.o.SingleLine {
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
	scanText(textfile.NormalizeSpaces(text), o, visit)
}

// ScanLoaded is like Scan for the loaded files of a table.
func ScanLoaded(t Table, visit func(key, value string)) {
	for _, f := range filesOf(t) {
		scanText(f.current.Load().parsed.text, f.o, visit)
	}
}

// scanText implements Scan for the text of a file.
func scanText(text []byte, o Options, visit func(key, value string)) {
	for at := 0; ; {
		_, entry, after, ok := nextEntry(text, at, o.SingleLine)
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
