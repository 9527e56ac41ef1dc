package exim

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"quorumta/migrate"
)

// maxListed is the length of the longest list in a report entry, in bytes. It keeps entries from being shortened.
const maxListed = 300

// reportFileChecks reports the files whose existence was tested, several in each entry.
func (c *conversion) reportFileChecks() {
	for _, exists := range []bool{true, false} {
		paths := slices.DeleteFunc(slices.Sorted(maps.Keys(c.fileChecks)), func(path string) bool { return c.fileChecks[path] != exists })
		reason := "the generated rules assume that these files " + map[bool]string{true: "exist", false: "do not exist"}[exists] + ", as at import time: "
		for len(paths) > 0 {
			n := len(paths)
			for n > 1 && len(strings.Join(paths[:n], ", ")) > maxListed {
				n--
			}
			c.result.AddEntry(migrate.ReportEntry{File: paths[0], Option: "exists", Outcome: migrate.Partial, Reason: reason + strings.Join(paths[:n], ", ")})
			paths = paths[n:]
		}
	}
}

// mergeRepeats folds the minor differences that recur in one file into their first entry, which lists the other lines.
func mergeRepeats(report migrate.Report) (merged migrate.Report) {
	first := map[migrate.ReportEntry]int{}
	others := map[int][]string{}
	for _, l := range report {
		key := l
		key.Line = 0
		key.Parent = ""
		i, seen := first[key]
		if !seen || (l.Outcome != migrate.Omitted && l.Outcome != migrate.Partial) {
			first[key] = len(merged)
			merged = append(merged, l)
		} else if merged[i].Line != l.Line {
			others[i] = append(others[i], fmt.Sprint(l.Line))
		}
	}
	for i, lines := range others {
		merged[i].Reason += " (likewise in line " + strings.Join(lines, ", ") + ")"
	}
	return merged
}
