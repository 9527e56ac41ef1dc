package rules

import (
	"slices"
	"time"

	"quorumta/delivery/route/aliases"
	"quorumta/internal/config"
	"quorumta/internal/config/lookups"
	"quorumta/internal/policy/table"
	"quorumta/node/internal/tablecheck"
)

// ReviewTables returns the results of Aliases, Included, TableWarnings and PasswordHashWarnings, and a function that
// returns advice on the remaining lines that cannot work as they are written. It parses each file once. opened, which
// may be nil or discarded, supplies the tables of f that are already loaded.
func ReviewTables(f *config.File, opened *Opened) (warnings []string, advice func() []string) {
	v := newTableReview(f, opened)
	warnings = slices.Concat(v.aliasWarnings(true), Included(f), v.tableWarnings(true), v.hashWarnings())
	return warnings, func() []string { return tablecheck.Advice(f, v, warnings) }
}

// tableReview loads the tables and alias files of a configuration on first use. It implements tablecheck.Files.
type tableReview struct {
	file *config.File
	// tables is indexed like Directories.open, and aliasFiles by path.
	tables     map[string]table.Table
	aliasFiles map[string]aliasFile
}

// aliasFile is an alias file and its errors. table is nil if the file is unusable.
type aliasFile struct {
	table  *aliases.Table
	errors []string
}

// newTableReview returns a tableReview that reuses the table files in opened, which may be nil.
func newTableReview(f *config.File, opened *Opened) *tableReview {
	v := &tableReview{file: f, tables: map[string]table.Table{}, aliasFiles: map[string]aliasFile{}}
	if opened == nil {
		return v
	}
	for key, x := range opened.next {
		if x.table.Here != nil && x.closer == nil {
			v.tables[key] = x.table.Here
		}
	}
	return v
}

// Lookup implements tablecheck.Files.
func (v *tableReview) Lookup(name string) table.Table {
	l := findLookup(v.file, name)
	if l == nil || (l.File == "" && l.Pairs == nil) {
		return nil
	}
	return v.open("lookups."+name, l, false)
}

// List implements tablecheck.Files.
func (v *tableReview) List(name string) table.Table {
	return v.open("lists."+name, &lookups.Lookup{File: v.file.Lists[name].File}, true)
}

// open is like openLocalTable, but returns nil after an error, which the dry run reports.
func (v *tableReview) open(key string, l *lookups.Lookup, single bool) table.Table {
	if _, known := v.tables[key]; !known {
		t, err := openLocalTable(l, single)
		if err != nil {
			t = nil
		}
		v.tables[key] = t
	}
	return v.tables[key]
}

// Aliases implements tablecheck.Files.
func (v *tableReview) Aliases(path string) *aliases.Table {
	x, known := v.aliasFiles[path]
	if known {
		return x.table
	}
	files := aliases.Files{Now: time.Now, Told: func(path string, errs []aliases.LineProblem) {
		for _, failure := range errs {
			x.errors = append(x.errors, path+":"+failure.String())
		}
	}}
	t, err := files.Table(path)
	if err != nil {
		x.errors = append(x.errors, err.Error())
	}
	x.table = t
	v.aliasFiles[path] = x
	return t
}
