// Package tablecheck finds the lines of tables, list files, alias files and password files that are valid, but cannot
// work as they are written.
//
// It warns only where the configuration proves the mistake, or no other intention is plausible. Any table may hold
// passwords, so a warning quotes nothing from a line except an alias's recipient or a well-known keyword.
package tablecheck

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"quorumta/delivery/route/aliases"
	"quorumta/internal/config"
	"quorumta/internal/policy/table"
)

// Files supplies the loaded files of a configuration. Each method returns nil for one that is unusable.
type Files interface {
	// Lookup returns the named table, if that is a file or has inline pairs.
	Lookup(name string) table.Table
	// List returns the named list, which must be a file.
	List(name string) table.Table
	// Aliases returns the alias file at path.
	Aliases(path string) *aliases.Table
}

// Advice returns the warnings for f, whose tables should be bound. It leaves out the lines that reported already names.
func Advice(f *config.File, files Files, reported []string) []string {
	c := &checker{
		file: f, files: files, usage: findUsage(f),
		found: map[string]*fileWarnings{}, reported: map[string]bool{}, firstBareKey: map[string]bareKey{}, included: map[string]bool{},
	}
	for _, warning := range reported {
		position, _, _ := strings.Cut(warning, ": ")
		c.reported[position] = true
	}
	for i := range f.Lookups {
		c.checkLookup(i)
	}
	for _, name := range slices.Sorted(maps.Keys(f.Lists)) {
		if f.Lists[name].File != "" && !f.HasStandIn("lists."+name) {
			c.checkList(name)
		}
	}
	for i, r := range f.Routers {
		if r.Redirect != nil {
			c.checkRedirect(i)
		}
	}
	c.checkWebPasswords()
	return c.result()
}

// checker collects the warnings for one configuration.
type checker struct {
	file  *config.File
	files Files
	// usage is indexed by the result of sourceOf.
	usage map[string]*usage
	// found is indexed by position.source, and reported by "file:line".
	found    map[string]*fileWarnings
	reported map[string]bool
	// captures holds the warnings about routers that take mail for other people's domains.
	captures []string
	// firstBareKey holds the first entry without a domain of each alias file, by its path, and of each lookup table, by
	// its qualified name. It lacks the files that have not been checked, and line is 0 if there is no such entry.
	firstBareKey map[string]bareKey
	// included holds the paths of the included files that have been checked.
	included map[string]bool
}

// position is a line of a file, or one of the pairs at a key path of the configuration.
type position struct {
	source string
	inline bool
	line   int
}

// lookupPosition returns the position of an entry in the lookup with this index.
func lookupPosition(index int, e table.Result) position {
	if e.File == "" {
		return position{source: fmt.Sprintf("lookups[%d].pairs", index), inline: true, line: e.Line}
	}
	return position{source: e.File, line: e.Line}
}

// maxWarnings limits the lines of one file that are reported individually.
const maxWarnings = 10

// fileWarnings holds the warnings about the first lines of a file, sorted by line.
type fileWarnings struct {
	first   []lineWarning
	hasMore bool
}

// lineWarning is a warning about one line.
type lineWarning struct {
	position
	text string
}

// warn records the first warning for a line, unless text is "".
func (c *checker) warn(at position, text string) {
	if text == "" {
		return
	}
	w := c.found[at.source]
	if w == nil {
		w = &fileWarnings{}
		c.found[at.source] = w
	}
	i, repeated := slices.BinarySearchFunc(w.first, at.line, func(x lineWarning, line int) int { return cmp.Compare(x.line, line) })
	if repeated || (i == maxWarnings && w.hasMore) || c.reported[fmt.Sprintf("%s:%d", at.source, at.line)] {
		return
	}
	w.first = slices.Insert(w.first, i, lineWarning{at, text})
	if len(w.first) > maxWarnings {
		w.first = w.first[:maxWarnings]
		w.hasMore = true
	}
}

// result formats the recorded warnings.
func (c *checker) result() (lines []string) {
	for _, source := range slices.Sorted(maps.Keys(c.found)) {
		w := c.found[source]
		for i, x := range w.first {
			if w.hasMore && i == maxWarnings-1 {
				x.text += " (later entries have problems too)"
			}
			lines = append(lines, c.format(x.position, x.text))
		}
	}
	return append(lines, c.captures...)
}

// format puts a position before a warning.
func (c *checker) format(at position, text string) string {
	if at.inline {
		return c.file.ErrorAt(at.source, fmt.Sprintf("pair %d: %s", at.line, text)).Error()
	}
	return fmt.Sprintf("%s:%d: %s", at.source, at.line, text)
}
