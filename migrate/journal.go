package migrate

import "strings"

// journalEntry is a journald entry. "journalctl --output=export" writes one field per line and ends each entry
// with an empty line.
type journalEntry struct{ program, text string }

// parseJournalLine processes a line of journald's export format. done is false if the line is not a field of
// interest or the end of an entry.
func (r *logParser) parseJournalLine(line string) (done bool, err error) {
	name, value, _ := strings.Cut(line, "=")
	switch {
	case name == "SYSLOG_IDENTIFIER":
		r.entry.program = value
	case name == "MESSAGE":
		r.entry.text = value
	case line == "":
		e := r.entry
		r.entry = (journalEntry{})
		if e.text != "" {
			err = r.dispatch(e.program, e.text, e.text)
		}
	default:
		return false, nil
	}
	return true, err
}
