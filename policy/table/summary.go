package table

import (
	"bytes"
	"fmt"
)

// Summary describes one version of a file with entries, for recognizing the output of a failed job. Nodes store it.
type Summary struct {
	Bytes        int `json:"bytes"`
	Entries      int `json:"entries"`
	InvalidLines int `json:"invalid_lines,omitempty"`
	// Blank means that the file has only white space, and Unterminated that its last line has no newline.
	Blank        bool `json:"blank,omitempty"`
	Unterminated bool `json:"unterminated,omitempty"`
	// CutOff is the result of IsCutOff, if the previous version is available.
	CutOff bool `json:"-"`
}

// Summarize returns the summary of a decoded file.
func Summarize(text []byte, entries, invalidLines int) Summary {
	return Summary{
		Bytes: len(text), Entries: entries, InvalidLines: invalidLines,
		Blank: len(bytes.TrimSpace(text)) == 0, Unterminated: len(text) > 0 && text[len(text)-1] != '\n',
	}
}

// IsCutOff reports whether text ends with only the beginning of a line of its previous version.
func IsCutOff(text, previous []byte) bool {
	lastLine := bytes.TrimSpace(text[bytes.LastIndexByte(text, '\n')+1:])
	isPrefix := false
	for line := range bytes.Lines(previous) {
		rest, ok := bytes.CutPrefix(bytes.TrimSpace(line), lastLine)
		if ok && len(rest) == 0 {
			return false
		}
		isPrefix = isPrefix || ok
	}
	return isPrefix && len(lastLine) > 0
}

// DamageReason returns why the file must not replace its previous version, or "". The text follows the file's name.
func (s Summary) DamageReason(previous Summary) string {
	switch {
	case s.Blank && previous.Entries > 0:
		return describeEmptied(previous) + "; if that is intended, leave a comment in it"
	case s.isMostlyInvalid(previous) && !previous.isMostlyInvalid(previous):
		return fmt.Sprintf("is mostly invalid: %d valid entries and %d invalid lines (the loaded version has %d entries)",
			s.Entries, s.InvalidLines, previous.Entries)
	case s.Unterminated && s.Bytes < previous.Bytes && (s.CutOff || s.InvalidLines > previous.InvalidLines):
		return "has shrunk and ends in the middle of a line, so it may be only partly written; if it is complete, end it with a newline"
	}
	return ""
}

// UnfinishedReason is like DamageReason for a valid file that its writer may not have completed. Such a file is loaded only on
// request.
func (s Summary) UnfinishedReason(previous Summary) string {
	switch {
	case s.Entries == 0 && previous.Entries > 0:
		return describeEmptied(previous)
	case s.Unterminated && !previous.Unterminated:
		return "does not end with a newline, so it may be only partly written"
	}
	return ""
}

// isMostlyInvalid reports whether the valid entries are few, compared with the invalid lines or the previous version.
func (s Summary) isMostlyInvalid(previous Summary) bool {
	return s.InvalidLines > s.Entries && s.Entries*10 < max(s.InvalidLines, previous.Entries)
}

// describeEmptied describes the loss of all entries.
func describeEmptied(previous Summary) string {
	return fmt.Sprintf("is now empty, but the loaded version has %d entries", previous.Entries)
}
