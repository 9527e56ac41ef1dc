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
		var files []*File
		switch t := t.(type) {
		case constant:
			visitTexts(t.content, func(line int, text string) bool { return yield(Result{Text: text, Line: line}) })
		case *File:
			files = append(files, t)
		case *Lazy:
			files = append(files, t.file.Load())
		case *Domains:
			files = t.loadedFiles()
		}
		more := true
		for _, f := range files {
			if more && f != nil {
				f.Texts(func(line int, text string) bool {
					more = yield(Result{Text: text, File: f.path, Line: line})
					return more
				})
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
	line, counted := 1, 0
	for at := 0; ; {
		begin, entry, after, ok := nextEntry(e.text, at, e.o.Single)
		if !ok {
			return
		}
		line += bytes.Count(e.text[counted:begin], []byte("\n"))
		at, counted = after, begin
		key, text, err := splitEntry(entry, e.o.Tag)
		if err != nil {
			continue
		}
		if _, applies := e.indexKey(nil, key); applies && !visit(line, string(text)) {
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
