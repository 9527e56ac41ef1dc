package lint

import (
	"fmt"
	"maps"
	"slices"

	"quorumta/config"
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

// TableProblem is a mistake in a line of a file, or in one of the pairs at a key path of the configuration.
type TableProblem struct {
	TablePosition
	Message string `json:"Message"`
	// Entry identifies the line wherever it moves. It may be secret.
	Entry string `json:"Entry"`
	// IsDefect is set for a defect.
	IsDefect bool `json:"Harmful"`
}

// CheckTables returns the problems in the tables of f, with at most one for each line and use of a file.
func CheckTables(f *config.File, analyzer *policy.Analyzer, files TableFiles) []TableProblem {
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
	c.checkWebPasswords()
	return c.found
}

// tableChecker collects the problems of one configuration.
type tableChecker struct {
	file     *config.File
	files    TableFiles
	analyzer *policy.Analyzer
	// usage is indexed by the result of lookupSource.
	usage map[string]*tableUsage
	found []TableProblem
	// checked holds the paths of the alias files and included files that have been checked.
	checked map[string]bool
}

// TablePosition is a line of a file, or one of the pairs at a key path of the configuration.
type TablePosition struct {
	Source string `json:"Source"`
	Inline bool   `json:"Inline"`
	Line   int    `json:"Line"`
}

// LookupPosition returns the position of a line in the lookup with this index. file is "" for pairs.
func LookupPosition(index int, file string, line int) TablePosition {
	if file == "" {
		return TablePosition{Source: fmt.Sprintf("lookups[%d].pairs", index), Inline: true, Line: line}
	}
	return TablePosition{Source: file, Line: line}
}

// report records a problem, unless message is "".
func (c *tableChecker) report(position TablePosition, entry, message string, isDefect bool) {
	if message != "" {
		c.found = append(c.found, TableProblem{position, message, entry, isDefect})
	}
}
