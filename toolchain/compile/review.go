package compile

import (
	"cmp"
	"slices"
	"time"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/delivery/route/aliases"
	"quorumta/policy"
	"quorumta/policy/table"
	"quorumta/toolchain/lint"
)

// ReviewTables returns the findings about the entries of tables, lists, networks and alias files, ordered by position.
// It parses each file once. opened, which may be nil or discarded, supplies the tables of f that are already loaded.
func ReviewTables(f *config.File, opened *OpenedTables) []strict.Finding {
	v := newTableReview(f, opened)
	return onePerLine(slices.Concat(v.aliasFindings(true), v.includedFindings(), v.tableFindings(true), v.hashFindings(), lint.CheckTables(f, v.analyzer, v)))
}

// UnusableEntries returns the findings about entries of tables and alias files that a node cannot apply as they are
// written. It omits those that no mail server would act on, such as duplicate keys.
func UnusableEntries(f *config.File) []strict.Finding {
	v := newTableReview(f, nil)
	return onePerLine(slices.Concat(v.tableFindings(false), v.aliasFindings(false), v.includedFindings(), v.hashFindings()))
}

// onePerLine sorts findings by position, and keeps only the first defect about each line of a file, or else the first
// warning. Several lookups or routers may read the same file.
func onePerLine(found []strict.Finding) []strict.Finding {
	defectsFirst := map[bool]int{true: 0, false: 1}
	slices.SortStableFunc(found, func(a, b strict.Finding) int {
		if order := cmp.Or(cmp.Compare(a.File, b.File), a.Line-b.Line); order != 0 {
			return order
		}
		return defectsFirst[a.IsDefect] - defectsFirst[b.IsDefect]
	})
	found = slices.CompactFunc(found, func(a, b strict.Finding) bool {
		return a.InTable && a.Line > 0 && a.Line == b.Line && a.File == b.File
	})
	return strict.DistinctFindings(found)
}

// tableReview loads the tables and alias files of a configuration on first use. It implements lint.TableFiles.
type tableReview struct {
	file     *config.File
	analyzer *policy.Analyzer
	// tables is indexed like TableCache.open, and aliasFiles by path.
	tables     map[string]table.Table
	aliasFiles map[string]aliasFile
}

// aliasFile is an alias file and its errors. table is nil if the file is unusable.
type aliasFile struct {
	table  *aliases.Table
	errors []strict.Finding
}

// newTableReview returns a tableReview that reuses the table files in opened, which may be nil.
func newTableReview(f *config.File, opened *OpenedTables) *tableReview {
	v := &tableReview{file: f, analyzer: f.Env().NewAnalyzer(), tables: map[string]table.Table{}, aliasFiles: map[string]aliasFile{}}
	if opened == nil {
		return v
	}
	for key, x := range opened.next {
		if x.table.Local != nil && x.closer == nil {
			v.tables[key] = x.table.Local
		}
	}
	return v
}

// Lookup implements lint.TableFiles.
func (v *tableReview) Lookup(name string) table.Table {
	l := findLookup(v.file, name)
	if l == nil || (l.File == "" && l.Pairs == nil) {
		return nil
	}
	return v.open("lookups."+name, l, false)
}

// List implements lint.TableFiles.
func (v *tableReview) List(name string) table.Table {
	return v.open("lists."+name, &config.Lookup{File: v.file.Lists[name].File}, true)
}

// open is like openLocalTable, but returns nil after an error, which the dry run reports.
func (v *tableReview) open(key string, l *config.Lookup, single bool) table.Table {
	if _, known := v.tables[key]; !known {
		t, err := openLocalTable(v.file.Memo(), l, single)
		if err != nil {
			t = nil
		}
		v.tables[key] = t
	}
	return v.tables[key]
}

// Aliases implements lint.TableFiles.
func (v *tableReview) Aliases(path string) *aliases.Table {
	x, known := v.aliasFiles[path]
	if known {
		return x.table
	}
	files := aliases.Files{Now: time.Now, Memo: v.file.Memo(), OnErrors: func(path string, errs []aliases.LineProblem) {
		x.errors = append(x.errors, aliasLineFindings(path, errs)...)
	}}
	t, err := files.Table(path)
	if err != nil {
		x.errors = append(x.errors, unreadableAliasesFinding(path, err))
	}
	x.table = t
	v.aliasFiles[path] = x
	return t
}
