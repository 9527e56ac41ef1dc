package header

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"quorumta/mail"
)

// maxRecordedName limits how much of a removed field's name is recorded.
const maxRecordedName = 100

// ParseField builds a field from "Name: value", and returns false if there is no valid name. Non-ASCII text is
// encoded. If utf8 is set, a field with an address that has no ASCII form stays in UTF-8 (RFC 6532).
func ParseField(line string, utf8 bool) (Field, bool) {
	name, value, ok := strings.Cut(line, ":")
	name = strings.Trim(name, " \t")
	if !ok || !IsName(name) {
		return "", false
	}
	f := NewField(name, value)
	if plain, lossless := f.ToASCII(); lossless || !utf8 {
		f = plain
	}
	return f.Folded(), true
}

// NormalizeAdded returns a copy of to in which each field that is not in from has been normalized by ParseField. It fails
// if such a field has no valid name.
func NormalizeAdded(from, to Header, utf8 bool) (Header, error) {
	to = slices.Clone(to)
	for i, f := range to {
		if slices.Contains(from, f) {
			continue
		}
		parsed, ok := ParseField(string(f), utf8)
		if !ok {
			return nil, fmt.Errorf("%q is not a valid header field", f)
		}
		to[i] = parsed
	}
	return to, nil
}

// Diff returns the edits that turn the header from, at the start of a message, into the header to. Fields
// that appear in both in the same order are untouched. All fields must be complete, as returned by NewField, NewRawField
// and NormalizeAdded.
func Diff(from, to Header) []mail.HeaderEdit {
	d := differ{remaining: from, remainingCounts: map[Field]int{}}
	for _, f := range from {
		d.remainingCounts[f]++
	}
	for _, f := range to {
		if d.remainingCounts[f] > 0 {
			d.keep(f)
			continue
		}
		d.pending.WriteString(string(f))
	}
	for len(d.remaining) > 0 {
		d.removeNext()
	}
	d.flushInsert()
	return d.edits
}

// differ holds the state of Diff.
type differ struct {
	edits           []mail.HeaderEdit
	remaining       Header          // original fields not yet processed
	remainingCounts map[Field]int   // occurrences of each field in from
	offset          uint32          // offset of from in the message
	pending         strings.Builder // new fields waiting to be inserted
}

// advance moves past the next original field.
func (d *differ) advance() {
	d.remainingCounts[d.remaining[0]]--
	d.offset += uint32(len(d.remaining[0]))
	d.remaining = d.remaining[1:]
}

// keep removes the original fields before f, inserts the pending ones, and moves past f.
func (d *differ) keep(f Field) {
	for d.remaining[0] != f {
		d.removeNext()
	}
	d.flushInsert()
	d.advance()
}

// removeNext records the removal of the next original field.
func (d *differ) removeNext() {
	name := d.remaining[0].Name()
	d.edits = append(d.edits, mail.HeaderEdit{
		Offset: d.offset, RemoveLength: uint32(len(d.remaining[0])), RemovePrefix: name[:min(len(name), maxRecordedName)],
	})
	d.advance()
}

// flushInsert records the insertion of the pending fields, merging it with a removal that ends at the same
// offset.
func (d *differ) flushInsert() {
	last := len(d.edits) - 1
	if d.pending.Len() > 0 {
		if last >= 0 && d.edits[last].Offset+d.edits[last].RemoveLength == d.offset {
			d.edits[last].Insert = d.pending.String()
		} else {
			d.edits = append(d.edits, mail.HeaderEdit{Offset: d.offset, Insert: d.pending.String()})
		}
	}
	d.pending.Reset()
}

// ApplyEdits returns a reader that applies edits to content.
func ApplyEdits(content io.Reader, edits []mail.HeaderEdit) io.Reader {
	if len(edits) == 0 {
		return content
	}
	all := make([]io.Reader, 0, 3*len(edits)+1)
	at := int64(0)
	for _, e := range edits {
		all = append(all, io.LimitReader(content, int64(e.Offset)-at), &discardingReader{content, int64(e.RemoveLength)}, strings.NewReader(e.Insert))
		at = int64(e.Offset) + int64(e.RemoveLength)
	}
	return io.MultiReader(append(all, content)...)
}

// SizeChange returns the number of bytes that edits add to a message, which may be negative.
func SizeChange(edits []mail.HeaderEdit) int64 {
	n := int64(0)
	for _, e := range edits {
		n += int64(len(e.Insert)) - int64(e.RemoveLength)
	}
	return n
}

// discardingReader is a reader that discards n bytes from another reader and then returns EOF.
type discardingReader struct {
	r io.Reader
	n int64
}

// Read implements io.Reader.
func (s *discardingReader) Read([]byte) (int, error) {
	n := s.n
	s.n = 0
	if _, err := io.CopyN(io.Discard, s.r, n); err != nil && err != io.EOF {
		return 0, err
	}
	return 0, io.EOF
}
