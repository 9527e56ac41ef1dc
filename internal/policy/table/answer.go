package table

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Question is what a table is asked.
type Question struct {
	// Key is an address, a domain, an IP address or any other text. The null
	// reverse-path is "" or "<>".
	Key string
	// Whole: all that the key stands for is tried, nearest first, and not the key alone.
	Whole bool
	// Explain has the answer say where it stands.
	Explain bool
	// Mark, if not nil, is put around what comes from the key into the text of a
	// pattern: to who reads the text, characters in it may mean something.
	Mark func(string) string
}

// Answer is what a table says of a key.
type Answer struct {
	Text string
	// Key is the entry that has answered, File and Line are where it stands, from 1;
	// with Question.Explain alone.
	Key  string
	File string
	Line int
}

// Table is one that answers; safe for concurrent use.
type Table interface {
	// Lookup returns what is said; false where nothing is. An error says that nobody can
	// tell now, and is never to be taken for that.
	Lookup(q Question) (a Answer, found bool, err error)
	// Look reads again what has changed, and is called about twice a second by one
	// goroutine. The error is a Fault or Faults, told once each: the table stays as
	// it was.
	Look() error
	// Fresh reports whether the table is what its files say: one that is not has to be
	// opened anew to be taken as they are.
	Fresh() bool
	// Waits reports whether an answer may have to wait for a disk.
	Waits() bool
}

// Fault is something wrong in a file.
type Fault struct {
	File string
	// Line counts from 1; 0 where the whole file is meant.
	Line int
	What string
	// Refuses: the line seems to refuse or exclude somebody, who gets in without it.
	Refuses bool
}

// Error is file:line: what.
func (f Fault) Error() string {
	if f.Line == 0 {
		return f.File + ": " + f.What
	}
	return fmt.Sprintf("%s:%d: %s", f.File, f.Line, f.What)
}

// Faults are what is wrong in files, in the order of their lines. Of many the first are
// told, and how many there are.
type Faults []Fault

// Error has a line for each.
func (fs Faults) Error() string {
	lines := make([]string, len(fs))
	for i, f := range fs {
		lines[i] = f.Error()
	}
	return strings.Join(lines, "\n")
}

// mostFaults is how many are told one by one.
const mostFaults = 20

// faults collects those of one file.
type faults struct {
	list Faults
	more int
	// refuses: one of those that are not in the list refuses somebody.
	refuses bool
}

func (f *faults) add(line int, format string, args ...any) {
	if len(f.list) == mostFaults {
		f.more++
		return
	}
	f.list = append(f.list, Fault{Line: line, What: fmt.Sprintf(format, args...)})
}

// refusing finds lines that refuse or exclude somebody, also where they cannot be read.
var refusing = regexp.MustCompile(`(?i)^\s*(?:!|if\s)|[\s:](?:error:|(?:reject|defer\w*|discard|hold|[45]\d\d)(?:\s|$))`)

// skip notes a line that cannot be read.
func (f *faults) skip(line int, text []byte, err error) {
	refuses := refusing.Match(text[:min(len(text), 1000)])
	if len(f.list) == mostFaults {
		f.more++
		f.refuses = f.refuses || refuses
		return
	}
	f.list = append(f.list, Fault{Line: line, What: err.Error(), Refuses: refuses})
}

// count is how many there are.
func (f *faults) count() int { return len(f.list) + f.more }

// in are the faults, of a file.
func (f *faults) in(path string) Faults {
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
