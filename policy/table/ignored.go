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

// ineffective explains why a valid entry, or a part of it, has no effect.
type ineffective struct {
	reason string
	// harmful is set unless the table probably gives the results that its author expects anyway.
	harmful bool
}

// ignoredPart explains which part of a valid entry does not have the effect that its author probably expects.
// It returns the zero value if there is none. key and value are the results of splitEntry.
func ignoredPart(key, value []byte, o Options) ineffective {
	explain := func(harmful bool, format string) ineffective {
		return ineffective{fmt.Sprintf(format, abbreviateKey(key)), harmful}
	}
	if o.Form == Nets && bytes.IndexByte(key, '%') >= 0 {
		return explain(false, "the zone in %s is ignored, so the entry matches on every interface")
	}
	if first, columns, ok := bytes.Cut(key, []byte(",")); ok && o.Form == Nets {
		return ineffective{ignoredColumn(string(first), string(columns)+" "+string(value)), true}
	}
	switch {
	case o.SingleLine && o.Form == Keys && attachedComment.Match(key):
		return explain(true, "the # is part of the entry %s: put a space before a comment")
	case o.SingleLine && urlScheme.Match(key) && bytes.HasPrefix(value, []byte("//")):
		return explain(true, "only %s is listed: write the host name instead of a URL")
	// Nothing is ignored if there is no value, or if this is an ordinary key with its value.
	case len(value) == 0, !o.SingleLine && o.Form != Nets && !isIPAddress(key):
	case (o.Form == Nets || isIPAddress(key)) && restOfNetwork.Match(value):
		return explain(true, "only %s is the key, and the netmask or range after it does not apply: write a network as one word, such as 192.0.2.0/24")
	case o.SingleLine && !isComment(value) && !placeholder.Match(value):
		return explain(hasSecondEntry(value, o.Form),
			"only %s is listed, and the rest of the line is ignored: write one entry per line, quote an entry that contains spaces or colons, and start a comment with #")
	}
	return ineffective{}
}

// domainOrAddress matches text that starts with a domain or a mail address, possibly in angle brackets after a name.
var domainOrAddress = regexp.MustCompile(`^(\S+\.\pL{2,}(\s|$)|[^#]*<\S+@\S+>)`)

// hasSecondEntry reports whether the text after the first word of a line looks like an entry, rather than a remark.
func hasSecondEntry(rest []byte, form Form) bool {
	if form != Nets {
		return domainOrAddress.Match(rest)
	}
	word, _, _ := strings.Cut(strings.ReplaceAll(string(rest), "\t", " "), " ")
	_, err := ParseNetwork(strings.TrimPrefix(word, "!"))
	// ParseNetwork also accepts abbreviations such as 10.1, which could be any number in a remark.
	return err == nil && (strings.Count(word, ".") == 3 || strings.Contains(word, ":"))
}

// ignoredColumn returns a warning if the columns after a network contain a prefix length or another network, and
// otherwise "". In a provider's feed (RFC 8805), these columns normally describe a location and are rightly ignored.
func ignoredColumn(network, columns string) string {
	columns, _, _ = strings.Cut(columns, "#")
	for i, column := range strings.FieldsFunc(columns, func(r rune) bool { return strings.ContainsRune(", \t\"", r) }) {
		_, err := ParseNetwork(column)
		isLength := i == 0 && !strings.Contains(network, "/") && len(column) <= len("/128") && strings.Trim(column, "/0123456789") == ""
		if isLength || (err == nil && (strings.Count(column, ".") == 3 || strings.Contains(column, ":"))) {
			return fmt.Sprintf("only %s is listed, and %s is ignored: write one network per line, such as 192.0.2.0/24", network, column)
		}
	}
	return ""
}
