package table

import (
	"bytes"
	"errors"
)

// Spreadsheets save columns separated by commas or semicolons. Such a line would be a key that never matches.
var (
	errColumns        = errors.New("separate the key from its value with whitespace, not a comma or semicolon; quote a key that contains either character")
	errSeveralEntries = errors.New("write one entry per line, without commas or semicolons; quote an entry that contains either character")
)

// checkSeparator returns an error if an entry appears to have columns separated by commas or semicolons. key and
// value are the results of splitEntry.
func checkSeparator(entry, key, value []byte, o Options) error {
	if o.Form == Nets && o.SingleLine {
		if hasSecondNetwork(entry) {
			return errSeveralEntries
		}
		return nil
	}
	if !hasColumns(entry, key, value, o) {
		return nil
	}
	if o.SingleLine {
		return errSeveralEntries
	}
	return errColumns
}

// hasColumns reports whether an entry looks like a row that a spreadsheet has saved: a comma or semicolon is in its
// unquoted key or directly after the key, or the whole line is quoted and contains a column separator. key and value
// are the results of splitEntry for entry.
func hasColumns(entry, key, value []byte, o Options) bool {
	if entry[0] == '"' {
		quoted, afterQuote, _ := cutQuoted(entry)
		if len(afterQuote) == 0 { // a spreadsheet quotes a whole line if that is one cell
			return !o.SingleLine && bytes.ContainsAny(quoted, ",;\t")
		}
		// A quoted key may contain anything, so check only the text between the closing quote and the start of the value.
		key, _, _ = bytes.Cut(afterQuote, []byte(" "))
		key, _, _ = bytes.Cut(key, []byte("\t"))
		key, _, _ = bytes.Cut(key, []byte(":"))
	}
	if separatorIndex := bytes.IndexAny(key, ",;"); separatorIndex >= 0 {
		// Exempt certificate subjects (CN=a,O=b), which contain commas, and /patterns/, which get a warning of their own.
		return bytes.IndexByte(key[:separatorIndex], '=') < 0 && key[0] != '/'
	}
	// In lists and network tables, a semicolon after white space starts a comment.
	return len(value) > 0 && (value[0] == ',' || (value[0] == ';' && !o.SingleLine && o.Form != Nets))
}

// hasSecondNetwork reports whether another network follows the first in a line of a network list. Other
// columns are ignored there, as in providers' feeds (RFC 8805).
func hasSecondNetwork(entry []byte) bool {
	_, rest, _ := bytes.Cut(entry, []byte(","))
	second, _, _ := bytes.Cut(rest, []byte(","))
	second = bytes.Trim(second, " \t\"")
	// Require a full address, because ParseNetwork also accepts abbreviations such as 10.1.
	if bytes.Count(second, []byte(".")) < 3 && bytes.IndexByte(second, ':') < 0 {
		return false
	}
	_, err := ParseNetwork(string(second))
	// A comma after # or ; is part of a comment.
	return err == nil && !bytes.ContainsAny(entry[:len(entry)-len(rest)], "#;")
}

// isQuotedCell reports whether value follows a tab and is one quoted string, as spreadsheets write a cell that
// contains a comma. The quotes of an alias item such as "|command" are intended.
func isQuotedCell(entry, value []byte) bool {
	if len(value) < 3 || value[0] != '"' || entry[len(entry)-len(value)-1] != '\t' || bytes.IndexByte([]byte("|/:"), value[1]) >= 0 {
		return false
	}
	_, rest, ok := cutQuoted(value)
	return ok && len(rest) == 0
}
