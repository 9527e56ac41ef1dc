package compile

import (
	"bytes"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"quorumta/config"
	"quorumta/config/schema"
	"quorumta/delivery/route/aliases"
	"quorumta/internal/memo"
	"quorumta/internal/textfile"
	"quorumta/policy/table"
)

// FileRefs returns f.Needs with the files that tables name: the :include: files of aliases, and the signing keys
// whose paths are looked up in a local table. A table that cannot be read adds nothing.
func FileRefs(f *config.File) []config.FileRef {
	var all []config.FileRef
	included := map[string]bool{}
	aliasTables := map[string]bool{}
	for _, r := range f.Routers {
		for i := 0; r.Redirect != nil && i < len(r.Redirect.Lookups); i++ {
			if l := findLookup(f, r.Redirect.Lookups[i]); l != nil {
				aliasTables[filepath.Clean(l.File)] = true
			}
		}
	}
	for _, n := range f.FileRefs() {
		if named, ok := filesNamedInTable(f, n); ok {
			all = append(all, named...)
			continue
		}
		all = append(all, n)
		if strings.Contains(n.Key, ".redirect.files[") || aliasTables[n.Path] {
			all = appendIncluded(f.Memo(), all, n, included)
		}
	}
	return all
}

// findLookup returns the lookup table with the given name, or nil.
func findLookup(f *config.File, name string) *config.Lookup {
	if i := slices.IndexFunc(f.Lookups, func(l config.Lookup) bool { return l.Name == name }); i >= 0 && name != "" {
		return &f.Lookups[i]
	}
	return nil
}

// filesNamedInTable returns the files that a computed path stands for, if a table lists them all.
func filesNamedInTable(f *config.File, n config.FileRef) (all []config.FileRef, ok bool) {
	l := findLookup(f, n.Table)
	if l == nil || strings.Contains(n.Pattern, `\`) {
		return nil, false
	}
	values, ok := tableValues(f, l)
	slices.Sort(values)
	for _, text := range slices.Compact(values) {
		file := n
		file.Kind = schema.File
		file.Pattern = ""
		file.Table = ""
		file.ReferencedFrom = l.File
		name := strings.Replace(n.Pattern, "*", text, 1)
		file.ConfiguredPath = filepath.Join(n.ConfiguredPath, name)
		file.Path = filepath.Join(n.Path, name)
		if filepath.IsAbs(name) && n.ConfiguredPath == "." {
			file.ConfiguredPath = name
			file.Path = filepath.Clean(name)
		}
		all = append(all, file)
	}
	return all, ok
}

// tableValues returns the values of an inline table or a plain table file.
func tableValues(f *config.File, l *config.Lookup) (values []string, ok bool) {
	if l.Pairs != nil {
		for pair := range strings.FieldsSeq(*l.Pairs) {
			_, value, _ := strings.Cut(pair, "=")
			values = append(values, value)
		}
		return values, true
	}
	if l.File == "" || l.Form == "patterns" { // the value of a pattern can refer to its groups
		return nil, false
	}
	t, err := openLocalTable(f.Memo(), l, false)
	if err != nil {
		return nil, false
	}
	if closer, ok := t.(io.Closer); ok {
		defer func() { _ = closer.Close() }()
	}
	file, ok := t.(*table.File)
	if ok {
		file.VisitValues(func(_ int, text string) bool {
			values = append(values, text)
			return true
		})
	}
	return values, ok
}

// appendIncluded adds the files that an alias table or an :include: file includes, at any depth, unless they
// are in seen.
func appendIncluded(store *memo.Store, all []config.FileRef, from config.FileRef, seen map[string]bool) []config.FileRef {
	text, err := textfile.Read(from.Path)
	if err != nil || !bytes.Contains(text, []byte(":include:")) {
		return all
	}
	var items []aliases.Item
	if from.ReferencedFrom != "" {
		items, _, _ = aliases.ParseFile(string(text))
	} else {
		entries, err := (&aliases.Files{Now: time.Now, Memo: store}).Table(from.Path)
		if err != nil { // a lookup table need not be a usable alias file
			entries, _ = aliases.ParseTable(string(text))
		}
		for _, e := range entries.Includes() {
			more, _ := aliases.Parse(e.Items) // Aliases reports the errors
			items = append(items, more...)
		}
	}
	for _, item := range items {
		if item.Kind == aliases.Include && !seen[item.Text] {
			seen[item.Text] = true
			n := config.FileRef{Key: from.Key, ConfiguredPath: item.Text, Path: filepath.Clean(item.Text), Kind: schema.File, ReferencedFrom: from.Path}
			all = appendIncluded(store, append(all, n), n, seen)
		}
	}
	return all
}
