package exim

import (
	"bytes"
	"fmt"
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/internal/textfile"
	"quorumta/migrate"
)

// tableEntry is an entry in a lookup file, with the number of its first line.
type tableEntry struct {
	key, value string
	line       int
}

// entryLine matches the key and value of an entry in a lookup file.
var entryLine = lazyregexp.New(`^("[^"]*"|[^\s:#][^\s:]*)\s*:?\s*(.*?)\s*$`)

// readEntries returns the entries of a lookup file, or an error if it is a binary database. A missing file has
// none; Result.AddLookup reports it.
func readEntries(path string) (entries []tableEntry, err error) {
	text, _ := textfile.Read(path)
	if bytes.IndexByte(text, 0) >= 0 {
		return nil, fmt.Errorf("cannot read %s because it is a compiled database; add its source text file to the lookups section", path)
	}
	for i, line := range strings.Split(string(text), "\n") {
		if m := entryLine.FindStringSubmatch(line); m != nil {
			entries = append(entries, tableEntry{strings.Trim(m[1], `"`), m[2], i + 1})
		} else if more := strings.TrimSpace(line); more != "" && line[0] != '#' && len(entries) > 0 { // a continuation line
			last := &entries[len(entries)-1]
			last.value = strings.TrimSpace(last.value + " " + more)
		}
	}
	return entries, nil
}

// reportTableEntry reports an entry of a lookup file. It omits the value, which may be a password.
func (c *conversion) reportTableEntry(path string, e tableEntry, outcome migrate.Outcome, reason string) {
	c.result.AddEntry(migrate.ReportEntry{File: path, Line: e.line, Option: e.key, Outcome: outcome, Reason: reason})
}

var (
	// wildcardKey matches the keys that a lookup treats like wildlsearch does.
	wildcardKey = lazyregexp.New(`^(\*|(\*[.@])?\w[\w.@+=-]*)$`)
	// partialKey matches the keys that a lookup treats like a partial match of at least two labels does.
	partialKey = lazyregexp.New(`^([^.*].*|\*|\*\..+\..+)$`)
)

// checkKeys reports the keys in a file that match differently than with the Exim lookup type lookupType.
func (c *conversion) checkKeys(lookupType, path string) error {
	entries, err := readEntries(path)
	var earlierSuffixes []string
	for _, e := range entries {
		wildcard := strings.HasSuffix(lookupType, "wildlsearch")
		switch {
		case wildcard && !wildcardKey.MatchString(e.key), strings.HasPrefix(lookupType, "partial") && !partialKey.MatchString(e.key),
			maskNet(e.key) != e.key, lookupType == "net-lsearch" && strings.Contains(e.key, "/"),
			strings.Contains(lookupType, "*@") && e.key != "" && e.key[0] == '@':
			c.reportTableEntry(path, e, migrate.Rerouted, "this form of key is not converted, so the entry may match different mail; rewrite it")
		case wildcard:
			for _, suffix := range earlierSuffixes {
				if strings.HasSuffix(e.key, suffix) {
					c.reportTableEntry(path, e, migrate.Rerouted, "Exim uses the earlier entry *"+suffix+", but now the most specific entry applies")
					break
				}
			}
			if e.key[0] == '*' {
				earlierSuffixes = append(earlierSuffixes, e.key[1:])
			}
		}
	}
	return err
}

// checkValues reports the entries with a value that unsupported selects, in each file that the expansion names.
func (c *conversion) checkValues(expansion string, unsupported func(value string) bool, reason string) {
	for _, m := range bracedPath.FindAllStringSubmatch(expansion, -1) {
		entries, _ := readEntries(m[1]) // compiling the lookup has rejected a binary file
		for _, e := range entries {
			if unsupported(e.value) {
				c.reportTableEntry(m[1], e, migrate.Rerouted, reason)
			}
		}
	}
}

// plainItems matches, for each list type, the lines of a list file that nets, lists and lookups treat as Exim
// does.
var plainItems = map[listType]*lazyregexp.Regexp{
	domainList:        lazyregexp.New(`^(\*\.)?\w[\w.-]*$`),
	localPartListType: lazyregexp.New(`^\w[\w.+=-]*$`),
	addressList:       lazyregexp.New(`^((\*|\w[\w.+=-]*)@|\*\.)?\w[\w.-]*$`),
	hostList:          lazyregexp.New(`^(\d+(\.\d+){3}|[0-9a-fA-F]*:[0-9a-fA-F:]+)(/\d+)?$`),
}

// commentPattern matches a comment in a list file.
var commentPattern = lazyregexp.New(`(^|\s)#.*`)

// readListFile returns the items of a list file, and whether all of them are plain.
func readListFile(itemType listType, path string) (items []string, plain bool) {
	text, _ := textfile.Read(path) // Result.AddList reports a missing file
	plain = true
	for line := range strings.Lines(string(text)) {
		if item := strings.TrimSpace(commentPattern.ReplaceAllString(line, "")); item != "" {
			items = append(items, item)
			plain = plain && plainItems[itemType].MatchString(item) && maskNet(item) == item
		}
	}
	return items, plain
}
