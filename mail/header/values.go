package header

import "strings"

// ValuesByName returns a header's unfolded values by lowercase field name. Repeated fields are joined with ", ".
// Parsing stops at a blank line, and invalid UTF-8 becomes "?".
func ValuesByName(header []byte) map[string]string {
	found := map[string]*strings.Builder{}
	var last *strings.Builder
	for line := range strings.Lines(strings.ToValidUTF8(string(header), "?")) {
		line = strings.TrimRight(line, "\r\n")
		if line == "" {
			break // the body follows
		}
		if line[0] == ' ' || line[0] == '\t' {
			line = strings.TrimSpace(line)
			if last != nil && line != "" {
				if last.Len() > 0 {
					last.WriteByte(' ')
				}
				last.WriteString(line)
			}
			continue
		}
		name, value, ok := strings.Cut(line, ":")
		if !ok {
			last = nil
			continue
		}
		name = strings.ToLower(strings.TrimRight(name, " \t"))
		last = found[name]
		if last == nil {
			last = &strings.Builder{}
			found[name] = last
		} else if last.Len() > 0 {
			last.WriteString(", ")
		}
		last.WriteString(strings.TrimSpace(value))
	}
	all := make(map[string]string, len(found))
	for name, text := range found {
		all[name] = strings.TrimSpace(text.String())
	}
	return all
}
