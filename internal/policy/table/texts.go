package table

import (
	"bytes"
	"iter"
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
