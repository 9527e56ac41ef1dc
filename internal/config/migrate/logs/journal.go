package logs

import "strings"

// entry is one of journald's, as "journalctl --output=export" writes it: fields, a line each, and an
// empty line.
type entry struct{ program, text string }

// journal reads a line of such an entry; done is false for all others.
func (r *reader) journal(line string) (done bool, err error) {
	name, value, _ := strings.Cut(line, "=")
	switch {
	case name == "SYSLOG_IDENTIFIER":
		r.entry.program = value
	case name == "MESSAGE":
		r.entry.text = value
	case line == "":
		e := r.entry
		if r.entry = (entry{}); e.text != "" {
			err = r.program(e.program, e.text, e.text)
		}
	default:
		return false, nil
	}
	return true, err
}
