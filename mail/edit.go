package mail

import "strings"

// HeaderEdit is a change of a message's header that was decided when it was
// accepted. What is stored stays as it came, so that it could be stored while it
// arrived; whoever reads or sends the message applies the changes.
type HeaderEdit struct {
	// At is where the change is, in octets from the beginning of the content. The
	// changes of a message ascend, and do not overlap.
	At uint32
	// Cut is how many octets are taken out there. They are one field, whose name
	// begins with Was; 0 and "" where nothing is.
	Cut uint32
	Was string
	// Put are whole fields, with their CRLF, that come there; "" for none.
	Put string
}

// Lines are the change as people read it: "-Name" for a field that is taken out, and
// "+Name: value", in one line, for each that comes.
func (e HeaderEdit) Lines() []string {
	var lines []string
	if e.Cut > 0 {
		lines = append(lines, "-"+e.Was)
	}
	for line := range strings.SplitSeq(strings.TrimSuffix(e.Put, "\r\n"), "\r\n") {
		switch {
		case line == "":
		case line[0] == '\t' || line[0] == ' ':
			lines[len(lines)-1] += " " + strings.TrimLeft(line, " \t")
		default:
			lines = append(lines, "+"+line)
		}
	}
	return lines
}
