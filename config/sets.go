package config

import (
	"bytes"
	"io"
	"os"
	"regexp"
	"strings"

	"quorumta/config/strict"
	"quorumta/config/value"
	"quorumta/internal/textfile"
)

// NetworkSet is a named set of networks, given as a list, in a file, or by other sets.
type NetworkSet struct {
	List    []value.Prefix
	File    string   `yaml:"file" path:"file table" preview:"evaluated" doc:"Reads the networks from a file instead of an inline list, one per line. See [Tables](tables.md)"`
	Include []string `yaml:"include" preview:"evaluated" doc:"Combines other entries of nets instead of listing networks. The first one that contains an address decides, and excludes it if its name is preceded by an exclamation mark"`
}

var _ strict.Shorthand = (*NetworkSet)(nil)

// Shorthand returns the list field, which package strict fills if the YAML has a list instead of a mapping.
func (n *NetworkSet) Shorthand() any { return &n.List }

// NameSet is a named set of addresses, domains or other strings, given as a list or in a file.
type NameSet struct {
	List []string
	File string `yaml:"file" path:"file table" preview:"evaluated" doc:"Reads the entries from a file instead of an inline list, one per line. See [Tables](tables.md)"`
}

var _ strict.Shorthand = (*NameSet)(nil)

// Shorthand returns the list field, which package strict fills if the YAML has a list instead of a mapping.
func (n *NameSet) Shorthand() any { return &n.List }

// checkSetSource verifies that a set is either listed inline or names a usable file.
func checkSetSource(c sectionChecker, file string, isInline bool) {
	if isInline {
		return
	}
	if file == "" {
		c.AddError("", "expected a list or a file", "write [a, b], or {file: PATH} to read the first word of each line of a file")
		return
	}
	checkTableFile(c, "file", file)
}

var (
	// tableTypePrefix matches a path with a Postfix or Exim table type, such as hash:/etc/aliases.
	tableTypePrefix = regexp.MustCompile(`(?:^|/)(hash|btree|lmdb|cdb|dbm|texthash|regexp|pcre|cidr|lsearch|dbmnz|wildlsearch|nwildlsearch|iplsearch)[:;](/?[^/].*)$`)
	// formByTableType maps the table types that are not key-value tables to the equivalent "form" value.
	formByTableType = map[string]string{"regexp": "patterns", "pcre": "patterns", "cidr": "nets", "iplsearch": "nets"}
	// compiledSuffix matches the extensions of compiled database files.
	compiledSuffix = regexp.MustCompile(`\.(db|lmdb|cdb|dbm|pag|dir|dat)$`)
)

// isBinaryFile reports whether a file has a NUL byte in its first 512 bytes and no UTF-16 byte-order mark.
func isBinaryFile(name string) bool {
	f, err := os.Open(name)
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }()
	head := make([]byte, 512)
	n, _ := io.ReadFull(f, head)
	return bytes.IndexByte(head[:n], 0) >= 0 && !textfile.HasUTF16BOM(head)
}

// checkTableFile verifies that a table file exists, is a regular file and is not a compiled database. Its
// entries are parsed later, when the table is loaded.
func checkTableFile(c sectionChecker, path, name string) {
	info, err := os.Stat(name)
	// The submatches are the type and the path of a name such as "hash:/etc/aliases".
	typePrefix := tableTypePrefix.FindStringSubmatch(name)
	switch {
	case err != nil && typePrefix != nil && formByTableType[typePrefix[1]] != "":
		c.AddError(path, "the table type prefix \""+typePrefix[1]+":\" is not supported",
			"write file: "+typePrefix[2]+", form: "+formByTableType[typePrefix[1]])
	case err != nil && typePrefix != nil:
		c.AddError(path, "the table type prefix \""+typePrefix[1]+":\" is not supported",
			"write file: "+typePrefix[2]+" (the source text file, not the compiled database)")
	case err != nil && strings.Contains(name, "${"):
		c.AddError(path, "cannot read "+name, "the only variable allowed in this path is ${domain}")
	case err != nil:
		c.AddError(path, "cannot read "+name, strict.PathHint(err))
	case !info.Mode().IsRegular():
		c.AddError(path, name+" is not a regular file", "")
	case compiledSuffix.MatchString(name) && isBinaryFile(name):
		c.AddError(path, name+" is a compiled database from postmap, makemap or newaliases",
			"use the source text file instead, which is read directly and reloaded when it changes")
	}
}
