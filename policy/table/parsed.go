package table

import (
	"fmt"
	"iter"

	"quorumta/internal/memo"
	"quorumta/internal/textfile"
)

// format holds the Options that affect parsing.
type format struct {
	form   Form
	tag    string
	single bool
}

// parsedFile is the immutable result of parsing a file. All tables with the same content and format share it.
type parsedFile struct {
	// content is nil if the file is not a table.
	content        content
	text           []byte
	summary        Summary
	errs, warnings errorCollector
	derived        memo.Results
}

// parseFile parses the bytes of a file.
func (f format) parseFile(raw []byte) *parsedFile {
	text := textfile.Decode(raw)
	if errs := checkIsText(text); len(errs) > 0 {
		return &parsedFile{errs: errorCollector{list: errs}}
	}
	text = textfile.NormalizeSpaces(text)
	c, errs, warnings := parse(text, Options{Form: f.form, Tag: f.tag, SingleLine: f.single}, false)
	if errs.count() > 0 && c.size() == 0 {
		return &parsedFile{errs: errs}
	}
	warnAboutEncoding(text, &errs, &warnings)
	return &parsedFile{content: c, text: text, summary: Summarize(text, c.size(), errs.count()), errs: errs, warnings: warnings}
}

// queriedWith returns the content for a table with the options o. It shares the index.
func (p *parsedFile) queriedWith(o Options) content {
	shared, ok := p.content.(*entries)
	if !ok { // the other forms have no options for queries
		return p.content
	}
	own := *shared
	own.o = o
	return &own
}

// Derive yields the path and the result of compute for each loaded file of a table. It calls compute only once for the same
// content and key, which is as for memo.Derive. The result is shared with copies of the file, so it must neither contain the
// path nor be modified. For pairs, the path is "" and nothing is cached.
func Derive[K comparable, V any](t Table, key K, compute func(file Table) V) iter.Seq2[string, V] {
	type keyWithOptions struct {
		key                K
		subdomains, locals bool
	}
	return func(yield func(string, V) bool) {
		if _, ok := t.(staticTable); ok {
			yield("", compute(t))
		}
		for _, f := range filesOf(t) {
			v := f.current.Load()
			frozen := &File{path: f.path, o: f.o} // Poll may replace the version of f
			frozen.current.Store(v)
			result := memo.Derive(&v.parsed.derived, keyWithOptions{key, f.o.Subdomains, f.o.BareLocalParts}, func() V { return compute(frozen) })
			if !yield(f.path, result) {
				return
			}
		}
	}
}

// Fingerprint returns a text that identifies the loaded content of a table. It reports false if lookups read files.
func Fingerprint(t Table) (text string, ok bool) {
	if t.MayBlock() {
		return "", false
	}
	for _, f := range filesOf(t) {
		text += fmt.Sprintf("%x", f.current.Load().digest)
	}
	return text, true
}

// IsUnchanged is like Table.IsCurrent, but also compares the content. It thus notices an edit that has preserved a file's size
// and modification time.
func IsUnchanged(t Table) bool {
	if !t.IsCurrent() {
		return false
	}
	for _, f := range filesOf(t) {
		if digest, err := f.o.Memo.FileDigest(f.path); err == nil && digest != f.current.Load().digest { // an unreadable file stays loaded
			return false
		}
	}
	return true
}
