package relaycheck

import (
	"regexp/syntax"
	"strings"

	"quorumta/config"
	"quorumta/policy/table"
)

// scanFunc calls visit for each entry of a list or a table. A pattern is replaced by a text that it matches.
type scanFunc func(visit func(key, value string))

// entrySource holds the entries of a list or a local table. They are in the configuration, or in a file.
type entrySource struct {
	list        []string
	pairs, file string
	options     table.Options
}

// entriesOf returns the entries of a list or a table. kind is "lists" or "lookups".
func entriesOf(f *config.File, kind, name string) entrySource {
	if list := f.Lists[name]; kind == "lists" && list != nil {
		return entrySource{list: list.List, file: list.File, options: table.Options{SingleLine: true, Memo: f.Memo()}}
	}
	for i := range f.Lookups {
		switch l := &f.Lookups[i]; {
		case l.Name != name:
		case l.Pairs != nil:
			return entrySource{pairs: *l.Pairs}
		default:
			return entrySource{file: l.File, options: table.Options{Form: table.FormNamed(l.Form), Tag: l.Tag, Memo: f.Memo()}}
		}
	}
	return entrySource{}
}

// scanInline is the scanFunc for the entries in the configuration.
func (s entrySource) scanInline(visit func(key, value string)) {
	for _, key := range s.list {
		visit(key, "")
	}
	for pair := range strings.FieldsSeq(s.pairs) {
		if i := strings.IndexAny(pair, "=:"); i > 0 {
			visit(pair[:i], pair[i+1:])
		}
	}
}

// summarize returns the result of compute for the entries in the file of s. An unchanged file is scanned only once for each
// key, which is as for table.Derive. An unusable file has no entries.
func summarize[K comparable, V any](s entrySource, key K, compute func(scanFunc) V) V {
	var t table.Table
	if file, err := table.Open(s.file, s.options); err == nil { // loading the tables reports the error
		t = file
	}
	computeFor := func(t table.Table) V {
		return compute(func(visit func(key, value string)) { table.ScanLoaded(t, s.replacingPatterns(visit)) })
	}
	for _, result := range table.Derive(t, key, computeFor) {
		return result
	}
	return computeFor(nil)
}

// replacingPatterns returns a function that passes an entry of the file to visit, as scanFunc describes.
func (s entrySource) replacingPatterns(visit func(key, value string)) func(key, value string) {
	if s.options.Form != table.Patterns {
		return visit
	}
	return func(pattern, value string) {
		if parsed, err := syntax.Parse(pattern, syntax.Perl); err == nil {
			visit(matchingText(parsed.Simplify()), value)
		}
	}
}
