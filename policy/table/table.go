package table

import (
	"fmt"
	"slices"
	"strings"

	"quorumta/internal/lazyregexp"
)

// Query is a table query.
type Query struct {
	// Key is an address, a domain, an IP address or any other text. The null
	// reverse-path is "" or "<>".
	Key string
	// Fallbacks also tries the key's fallback keys, most specific first.
	Fallbacks bool
	// Explain adds the location of the matching entry to the answer.
	Explain bool
	// Mark, if not nil, is applied to the parts of the key that a pattern substitutes into its result, because
	// they may contain special characters.
	Mark func(string) string
	// Skip, if not nil, selects entries by their value. The lookup continues as if they were absent.
	Skip func(value string) bool
}

// skips reports whether the lookup ignores an entry with this value.
func (q Query) skips(value string) bool { return q.Skip != nil && q.Skip(value) }

// Result is the result of a successful lookup.
type Result struct {
	Text string
	// Key, File and Line (from 1) identify the matching entry. They are set only with Query.Explain.
	Key  string
	File string
	Line int
}

// Table is a lookup table, safe for concurrent use.
type Table interface {
	// Lookup returns the entry for a key, if there is one. An error is a temporary failure, and must never be
	// treated as "not found".
	Lookup(q Query) (a Result, found bool, err error)
	// Poll polls for changes and reloads the table. One goroutine calls it about twice a second. The error is
	// a LineError or LineErrors, and leaves the table unchanged. A loaded file reports each error once.
	Poll() error
	// IsCurrent reports whether the loaded table matches its files. If not, reopening it picks up their current
	// state.
	IsCurrent() bool
	// MayBlock reports whether a lookup may block on disk I/O.
	MayBlock() bool
}

// LineError is an error in a table file.
type LineError struct {
	File string `json:"File"`
	// Line counts from 1. It is 0 for an error about the whole file.
	Line    int    `json:"Line"`
	Message string `json:"Message"`
	// Rejects reports that the invalid line appears to reject or exclude mail, which may be accepted without
	// it.
	Rejects bool `json:"Rejects"`
	// Harmful reports that the table lacks an entry that the line was meant to make.
	Harmful bool `json:"Harmful"`
	// Entry is the text that identifies the line wherever it moves. It may be secret.
	Entry string `json:"Entry"`
}

// Error formats the fault as "file:line: message".
func (e LineError) Error() string {
	if e.Line == 0 {
		return e.File + ": " + e.Message
	}
	return fmt.Sprintf("%s:%d: %s", e.File, e.Line, e.Message)
}

// LineErrors lists errors in table files, in line order. A long list is truncated and ends with the number of
// omitted errors.
type LineErrors []LineError

// Error returns one line per fault.
func (l LineErrors) Error() string {
	lines := make([]string, len(l))
	for i, f := range l {
		lines[i] = f.Error()
	}
	return strings.Join(lines, "\n")
}

// maxErrors is the number of errors per file that are reported individually.
const maxErrors = 20

// errorCollector collects the errors of one file.
type errorCollector struct {
	list    LineErrors
	omitted int
	// omittedRejects reports that one of the omitted lines appears to reject mail.
	omittedRejects bool
	// unlimited lifts the limit of maxErrors.
	unlimited bool
}

// isFull reports whether further errors are only counted.
func (f *errorCollector) isFull() bool { return len(f.list) == maxErrors && !f.unlimited }

// addIneffective records a valid line that has no effect, or only counts it if the list is full.
func (f *errorCollector) addIneffective(line int, entry []byte, x ineffective) {
	if f.isFull() {
		f.omitted++
		return
	}
	f.list = append(f.list, LineError{Line: line, Message: x.reason, Harmful: x.harmful, Entry: lineIdentity(entry)})
}

// lineIdentity returns the LineError.Entry for the text of a line. Its spacing and a comment at its end do not count.
func lineIdentity(text []byte) string {
	entry, _, _ := strings.Cut(strings.Join(strings.Fields(string(text)), " "), " #")
	return entry
}

// add records an error on a line, or only counts it if the list is full.
func (f *errorCollector) add(line int, format string, args ...any) {
	if f.isFull() {
		f.omitted++
		return
	}
	f.list = append(f.list, LineError{Line: line, Message: fmt.Sprintf(format, args...)})
}

// rejectPattern matches lines that appear to reject or exclude mail, even if they are invalid.
var rejectPattern = lazyregexp.New(`(?i)^\s*(?:!|if\s)|[\s:,;"](?:error:|(?:reject|defer\w*|discard|hold|[45]\d\d)(?:[\s,;"]|$))`)

// addSkipped records an invalid line, and whether it appears to reject mail. Once the list is full, it only counts
// the line.
func (f *errorCollector) addSkipped(line int, text []byte, err error) {
	rejects := rejectPattern.Match(text[:min(len(text), 1000)])
	if f.isFull() {
		f.omitted++
		f.omittedRejects = f.omittedRejects || rejects
		return
	}
	f.list = append(f.list, LineError{Line: line, Message: err.Error(), Rejects: rejects, Harmful: true, Entry: lineIdentity(text)})
}

// count returns the number of errors, including omitted ones.
func (f *errorCollector) count() int { return len(f.list) + f.omitted }

// forFile returns the errors sorted by line, with File set to path.
func (f *errorCollector) forFile(path string) LineErrors {
	all := slices.Clone(f.list)
	slices.SortStableFunc(all, func(a, b LineError) int { return a.Line - b.Line })
	if f.omitted > 0 {
		all = append(all, LineError{Message: fmt.Sprintf("%d more lines have errors", f.omitted), Rejects: f.omittedRejects})
	}
	for i := range all {
		all[i].File = path
	}
	return all
}
