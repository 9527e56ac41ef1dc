package lint

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/delivery/route/aliases"
	"quorumta/policy"
	"quorumta/policy/table"
)

// TableFiles supplies the loaded files of a configuration. Each method returns nil for one that is unusable.
type TableFiles interface {
	// Lookup returns the named table, if that is a file or has inline pairs.
	Lookup(name string) table.Table
	// List returns the named list, which must be a file.
	List(name string) table.Table
	// Aliases returns the alias file at path.
	Aliases(path string) *aliases.Table
}

// CheckTables returns the findings about the tables of f, with at most one for each line and use of a file.
func CheckTables(f *config.File, analyzer *policy.Analyzer, files TableFiles) []strict.Finding {
	c := &tableChecker{file: f, files: files, analyzer: analyzer, usage: findUsage(f, analyzer), checked: map[string]bool{}}
	for i := range f.Lookups {
		c.checkLookup(i)
	}
	for _, name := range slices.Sorted(maps.Keys(f.Lists)) {
		if f.Lists[name].File != "" && !f.HasStandIn("lists."+name) {
			c.checkList(name)
		}
	}
	for _, r := range f.Routers {
		if r.Redirect != nil {
			for _, path := range r.Redirect.Files {
				c.checkAliasFile(path)
			}
		}
	}
	c.checkLateTables()
	c.checkWebUsers()
	return c.found
}

// tableChecker collects the findings of one configuration.
type tableChecker struct {
	file     *config.File
	files    TableFiles
	analyzer *policy.Analyzer
	// usage is indexed by the result of lookupSource.
	usage map[string]*tableUsage
	found []strict.Finding
	// checked holds the paths of the alias files and included files that have been checked.
	checked map[string]bool
}

// LineFinding returns a finding about a line of a table file, or about the whole file if line is 0. entry identifies the
// line wherever it moves, and may be secret. The key omits the directory, because a node reads the same file from
// several copies.
func LineFinding(path string, line int, entry, message string, isDefect bool) strict.Finding {
	return strict.Finding{
		File: path, Line: line, Message: message,
		IsDefect: isDefect, InTable: true, Key: strict.NewFindingKey(filepath.Base(path), entry, strconv.FormatBool(isDefect)),
	}
}

// TableFinding converts an error in a line of the file at path. If path is "", the line is one of the pairs of the lookup
// with this index.
func TableFinding(f *config.File, index int, path string, e table.LineError) strict.Finding {
	if path != "" {
		return LineFinding(path, e.Line, e.Entry, e.Message, e.Harmful)
	}
	x := f.FindingAt(entryPath("lookups", index)+".pairs", fmt.Sprintf("pair %d: %s", e.Line, e.Message), e.Entry)
	x.IsDefect = e.Harmful
	return x
}

// report records a finding about a line of a file, unless message is "".
func (c *tableChecker) report(path string, line int, entry, message string, isDefect bool) {
	if message != "" {
		c.found = append(c.found, LineFinding(path, line, entry, message, isDefect))
	}
}
