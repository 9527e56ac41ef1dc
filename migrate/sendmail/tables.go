package sendmail

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/internal/textfile"
	"quorumta/migrate"
)

// table is the text source of a Sendmail map. The zero value stands for a map that is not used.
type table struct {
	path    string
	entries []entry
}

// entry is a line of a table.
type entry struct {
	key, value, file string
	line             int
}

// mapSpecification matches a map of a file-based type, without flags that change its keys or values.
var mapSpecification = lazyregexp.New(`^(?:hash|btree|dbm|cdb)(?:\s+(?:-o|-T<TMPF>))*\s+(/\S+)$`)

// openTable reads the table of a feature. name is its default file name, and outcome the consequence of not
// converting it. reason is the report's text if it is converted. The result is empty if the feature is not used or
// the table is omitted.
func (c *conversion) openTable(feature, name string, outcome migrate.Outcome, reason string) table {
	call := c.lastCall("FEATURE", feature)
	if call == nil {
		return table{}
	}
	spec := cmp.Or(call.Arg(1), "hash "+c.settingsFile(name))
	m := mapSpecification.FindStringSubmatch(spec)
	if m == nil {
		c.report(call, outcome, "the table is not converted, because it is not a plain file; define it in lookups")
		return table{}
	}
	path := strings.TrimSuffix(m[1], ".db")
	if slices.Contains(strings.Fields(spec), "-o") && !migrate.FileMayExist(path) && !migrate.FileMayExist(path+".db") {
		c.report(call, migrate.Partial, "the optional table "+path+" does not exist, so it is not used")
		return table{}
	}
	c.report(call, migrate.Converted, reason)
	for i := 2; i < len(call.Args); i++ {
		if call.Arg(i) != "" && call.Arg(i) != "skip" { // SKIP entries are reported individually
			c.report(call, outcome, "the argument "+call.Arg(i)+" is not converted")
		}
	}
	return table{path, c.readEntries(path)}
}

// settingsFile returns the default path of a file. If the file is not there but next to the configuration, as
// in a copy of /etc/mail, it returns that path.
func (c *conversion) settingsFile(name string) string {
	dir, call := c.definition("MAIL_SETTINGS_DIR")
	c.report(call, migrate.Converted, "it is the default directory of the tables")
	path := filepath.Join(cmp.Or(dir, "/etc/mail"), name)
	sibling := filepath.Join(filepath.Dir(c.Path), name)
	if !migrate.FileMayExist(path) && migrate.FileMayExist(sibling) {
		return sibling
	}
	return path
}

// baseName returns the name of a file without its directory and extension.
func baseName(path string) string { return strings.TrimSuffix(filepath.Base(path), filepath.Ext(path)) }

// readEntries returns the lines of a table. Result.AddLookup reports a file that is missing.
func (c *conversion) readEntries(path string) (entries []entry) {
	text, err := textfile.Read(path)
	if err != nil && migrate.FileMayExist(path) {
		c.result.AddEntry(migrate.ReportEntry{File: path, Option: "table", Outcome: migrate.Rerouted, Reason: "its entries were not checked: " + err.Error()})
	}
	c.files = append(c.files, path)
	for i, line := range strings.Split(string(text), "\n") {
		if words := strings.Fields(line); len(words) > 0 && words[0][0] != '#' {
			entries = append(entries, entry{words[0], strings.Join(words[1:], " "), path, i + 1})
		}
	}
	return entries
}

// reportTableEntry reports a line of a table. It omits the value of credentials.
func (c *conversion) reportTableEntry(e entry, outcome migrate.Outcome, reason string) {
	if strings.HasPrefix(strings.ToLower(e.key), "authinfo") {
		e.value = ""
	}
	c.result.AddEntry(migrate.ReportEntry{File: e.file, Line: e.line, Option: strings.TrimSpace(e.key + " " + e.value), Outcome: outcome, Reason: reason})
}

// checkEntries reports the entries whose key or value does not match the patterns.
func (c *conversion) checkEntries(entries []entry, key, value *lazyregexp.Regexp, outcome migrate.Outcome) {
	for _, e := range entries {
		switch {
		case !key.MatchString(e.key):
			c.reportTableEntry(e, outcome, "this form of key is not converted, so the entry may match different mail; rewrite it")
		case !value.MatchString(e.value):
			c.reportTableEntry(e, outcome, "this form of value is not converted, so mail that the entry matches may be deferred or treated differently; rewrite it")
		}
	}
}
