package mail

import "strings"

// HeaderEdit is a header change decided when a message was accepted. The stored content is left as received,
// so that it can be written while it arrives. Code that reads or sends the message applies the edits.
type HeaderEdit struct {
	// Offset is the byte offset of the edit in the content. A message's edits are in ascending order and do not
	// overlap.
	Offset uint32 `json:"At"`
	// RemoveLength is the number of bytes to remove. They form one header field, whose name starts with RemovePrefix. Both are
	// zero if nothing is removed.
	RemoveLength uint32 `json:"Cut"`
	RemovePrefix string `json:"Was"`
	// Insert holds complete fields to insert, including their CRLF.
	Insert string `json:"Put"`
}

// Lines describes the edit for display: "-Name" for a removed field, and an unfolded "+Name: value" for each
// inserted one.
func (e HeaderEdit) Lines() []string {
	var lines []string
	if e.RemoveLength > 0 {
		lines = append(lines, "-"+e.RemovePrefix)
	}
	for line := range strings.SplitSeq(strings.TrimSuffix(e.Insert, "\r\n"), "\r\n") {
		if line == "" {
			continue
		}
		if line[0] == '\t' || line[0] == ' ' {
			lines[len(lines)-1] += " " + strings.TrimLeft(line, " \t")
		} else {
			lines = append(lines, "+"+line)
		}
	}
	return lines
}
