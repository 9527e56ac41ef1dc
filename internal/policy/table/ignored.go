package table

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"
)

var (
	// placeholder matches the values that other mail servers require in a table that serves as a list.
	placeholder = regexp.MustCompile(`(?i)^(ok|relay|permit|accept)(\s+(#|;|//).*)?$`)
	// attachedComment matches a key whose domain runs into a comment. A local-part may contain #.
	attachedComment = regexp.MustCompile(`\.\w+#[^@]*$`)
	// urlScheme matches the key that results from splitting a URL at its colon.
	urlScheme = regexp.MustCompile(`(?i)^(https?|ftp)$`)
	// restOfNetwork matches text that continues a network after white space: a netmask, a prefix length or the
	// end of a range.
	restOfNetwork = regexp.MustCompile(`(?i)^(((net)?mask\s+|/\s*)?255\.\d+\.\d+\.\d+|/\s*\d{1,3}|(-|–|to\s)\s*[0-9a-f]+[.:][0-9a-f.:]+)(\s|$)`)
)

// ignoredPart explains which part of a valid entry does not have the effect that its author probably expects.
// It returns "" if there is none. key and value are the results of splitEntry.
func ignoredPart(key, value []byte, o Options) string {
	if o.Form == Nets && bytes.IndexByte(key, '%') >= 0 {
		return fmt.Sprintf("the zone in %s is ignored, so the entry matches on every interface", abbreviateKey(key))
	}
	if first, columns, ok := bytes.Cut(key, []byte(",")); ok && o.Form == Nets {
		return ignoredColumn(string(first), string(columns)+" "+string(value))
	}
	switch {
	case o.Single && o.Form == Keys && attachedComment.Match(key):
		return fmt.Sprintf("the # is part of the entry %s: put a space before a comment", abbreviateKey(key))
	case o.Single && urlScheme.Match(key) && bytes.HasPrefix(value, []byte("//")):
		return fmt.Sprintf("only %s is listed: write the host name instead of a URL", abbreviateKey(key))
	case len(value) == 0, !o.Single && o.Form != Nets && !isIPAddress(key):
		return ""
	case (o.Form == Nets || isIPAddress(key)) && restOfNetwork.Match(value):
		return fmt.Sprintf("only %s is the key, and the netmask or range after it does not apply: write a network as one word, such as 192.0.2.0/24", abbreviateKey(key))
	case o.Single && !isComment(value) && !placeholder.Match(value):
		return fmt.Sprintf("only %s is listed, and the rest of the line is ignored: write one entry per line, quote an entry that contains spaces or colons, and start a comment with #", abbreviateKey(key))
	}
	return ""
}

// ignoredColumn is like ignoredPart for a line of a provider's feed (RFC 8805), whose columns after the network
// normally describe a location.
func ignoredColumn(network, columns string) string {
	columns, _, _ = strings.Cut(columns, "#")
	for i, column := range strings.FieldsFunc(columns, func(r rune) bool { return strings.ContainsRune(", \t\"", r) }) {
		_, err := ParseNetwork(column)
		isLength := i == 0 && !strings.Contains(network, "/") && len(column) <= len("/128") && strings.Trim(column, "/0123456789") == ""
		if isLength || err == nil && (strings.Count(column, ".") == 3 || strings.Contains(column, ":")) {
			return fmt.Sprintf("only %s is listed, and %s is ignored: write one network per line, such as 192.0.2.0/24", network, column)
		}
	}
	return ""
}
