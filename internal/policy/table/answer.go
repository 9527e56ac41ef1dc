package table

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Question is a table query.
type Question struct {
	// Key is an address, a domain, an IP address or any other text. The null
	// reverse-path is "" or "<>".
	Key string
	// Whole also tries the key's fallback keys, most specific first.
	Whole bool
	// Explain adds the location of the matching entry to the answer.
	Explain bool
	// Mark, if not nil, is applied to the parts of the key that a pattern substitutes into its result, because
	// they may contain special characters.
	Mark func(string) string
}

// Answer is the result of a successful lookup.
type Answer struct {
	Text string
	// Key, File and Line (from 1) identify the matching entry. They are set only with Question.Explain.
	Key  string
	File string
	Line int
}

// Table is a lookup table, safe for concurrent use.
type Table interface {
	// Lookup returns the entry for a key, if there is one. An error is a temporary failure, and must never be
	// treated as "not found".
	Lookup(q Question) (a Answer, found bool, err error)
	// Look polls for changes and reloads the table. One goroutine calls it about twice a second. The error is
	// a Fault or Faults, and leaves the table unchanged. A loaded file reports each error once.
	Look() error
	// Fresh reports whether the loaded table matches its files. If not, reopening it picks up their current
	// state.
	Fresh() bool
	// Waits reports whether a lookup may block on disk I/O.
	Waits() bool
}

// Fault is an error in a table file.
type Fault struct {
	File string
	// Line counts from 1. It is 0 for an error about the whole file.
	Line int
	What string
	// Refuses reports that the invalid line appears to reject or exclude mail, which may be accepted without
	// it.
	Refuses bool
}

// Error formats the fault as "file:line: message".
func (f Fault) Error() string {
	if f.Line == 0 {
		return f.File + ": " + f.What
	}
	return fmt.Sprintf("%s:%d: %s", f.File, f.Line, f.What)
}

// Faults lists errors in table files, in line order. A long list is truncated and ends with the number of
// omitted errors.
type Faults []Fault

// Error returns one line per fault.
func (fs Faults) Error() string {
	lines := make([]string, len(fs))
	for i, f := range fs {
		lines[i] = f.Error()
	}
	return strings.Join(lines, "\n")
}

// maxFaults is the number of errors per file that are reported individually.
const maxFaults = 20

// faults collects the errors of one file.
type faults struct {
	list Faults
	more int
	// refuses reports that one of the omitted lines appears to reject mail.
	refuses bool
}

// add records an error on a line, or only counts it if the list is full.
func (f *faults) add(line int, format string, args ...any) {
	if len(f.list) == maxFaults {
		f.more++
		return
	}
	f.list = append(f.list, Fault{Line: line, What: fmt.Sprintf(format, args...)})
}

// refusing matches lines that appear to reject or exclude mail, even if they are invalid.
var refusing = regexp.MustCompile(`(?i)^\s*(?:!|if\s)|[\s:,;"](?:error:|(?:reject|defer\w*|discard|hold|[45]\d\d)(?:[\s,;"]|$))`)

// addSkipped records an invalid line, and whether it appears to reject mail.
func (f *faults) addSkipped(line int, text []byte, err error) {
	refuses := refusing.Match(text[:min(len(text), 1000)])
	if len(f.list) == maxFaults {
		f.more++
		f.refuses = f.refuses || refuses
		return
	}
	f.list = append(f.list, Fault{Line: line, What: err.Error(), Refuses: refuses})
}

// count returns the number of errors, including omitted ones.
func (f *faults) count() int { return len(f.list) + f.more }

// forFile returns the errors sorted by line, with File set to path.
func (f *faults) forFile(path string) Faults {
	all := slices.Clone(f.list)
	slices.SortStableFunc(all, func(a, b Fault) int { return a.Line - b.Line })
	if f.more > 0 {
		all = append(all, Fault{What: fmt.Sprintf("%d more lines have errors", f.more), Refuses: f.refuses})
	}
	for i := range all {
		all[i].File = path
	}
	return all
}
