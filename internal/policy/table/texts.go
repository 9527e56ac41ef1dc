package table

import "bytes"

// Texts calls visit with the texts of a file of keys and their lines, from 1, until it
// returns false. Other forms have none.
func (f *File) Texts(visit func(line int, text string) bool) {
	e, ok := f.now.Load().content.(*entries)
	if !ok {
		return
	}
	line, counted := 1, 0
	for at := 0; ; {
		begin, entry, after, ok := next(e.text, at, e.o.Single)
		if !ok {
			return
		}
		line += bytes.Count(e.text[counted:begin], []byte("\n"))
		at, counted = after, begin
		if _, text, err := cut(entry, e.o.Tag); err == nil && !visit(line, string(text)) {
			return
		}
	}
}
