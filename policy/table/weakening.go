package table

import (
	"bytes"
	"slices"
	"strings"
)

// Revision is one version of a table's file: its decoded text and the result of File.Skipped.
type Revision struct {
	Text    []byte
	Skipped LineErrors
}

// WeakeningLine returns the number of a new invalid line of next that must not be skipped, or 0. Such a line takes the
// place of a valid entry, or appears to reject mail while another new entry may accept it. In both cases, the rest of
// the table can admit a client that neither version is meant to admit.
func WeakeningLine(previous, next Revision) int {
	added := slices.DeleteFunc(slices.Clone(next.Skipped), func(x LineError) bool {
		return x.Line == 0 || slices.ContainsFunc(previous.Skipped, func(old LineError) bool { return old.Entry == x.Entry })
	})
	if len(added) == 0 {
		return 0
	}
	before := indexLines(previous)
	after := indexLines(next)
	addsPermission := slices.ContainsFunc(after.valid, func(line string) bool {
		return line != "" && before.numbers[line] == 0 && !rejectPattern.MatchString(line)
	})
	for _, x := range added {
		if before.numbers[x.Entry] == 0 && ((x.Rejects && addsPermission) || replacesEntry(before, after, x.Line)) {
			return x.Line
		}
	}
	return 0
}

// lineIndex holds the identities of the lines of a Revision.
type lineIndex struct {
	// valid has an element for each line, which is "" for a comment or an invalid line.
	valid []string
	// numbers holds the number of the first line with each identity, including the invalid lines.
	numbers map[string]int
}

// indexLines returns the index of a revision.
func indexLines(r Revision) lineIndex {
	index := lineIndex{numbers: map[string]int{}}
	for text := range bytes.Lines(r.Text) {
		line := lineIdentity(text)
		if strings.HasPrefix(line, "#") {
			line = ""
		}
		index.valid = append(index.valid, line)
		if line != "" && index.numbers[line] == 0 {
			index.numbers[line] = len(index.valid)
		}
	}
	for _, x := range r.Skipped {
		if x.Line > 0 && x.Line <= len(index.valid) {
			index.valid[x.Line-1] = ""
		}
	}
	return index
}

// replacesEntry reports whether before has a valid entry that after lacks, in the place of the line with this number.
func replacesEntry(before, after lineIndex, number int) bool {
	anchor := 0 // the number in before of the nearest earlier line that both have
	for _, line := range slices.Backward(after.valid[:min(number, len(after.valid))]) {
		anchor = before.numbers[line]
		if anchor != 0 {
			break
		}
	}
	for _, line := range before.valid[anchor:] {
		if line != "" {
			return after.numbers[line] == 0
		}
	}
	return false
}
