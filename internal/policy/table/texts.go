package table

import "bytes"

// Texts calls visit with the line number and the value of each entry in a key table, until visit returns
// false. It does nothing for other forms.
func (f *File) Texts(visit func(line int, text string) bool) {
	e, ok := f.current.Load().content.(*entries)
	if !ok {
		return
	}
	line, counted := 1, 0
	for at := 0; ; {
		begin, entry, after, ok := nextEntry(e.text, at, e.o.Single)
		if !ok {
			return
		}
		line += bytes.Count(e.text[counted:begin], []byte("\n"))
		at, counted = after, begin
		if _, text, err := splitEntry(entry, e.o.Tag); err == nil && !visit(line, string(text)) {
			return
		}
	}
}
