package header

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"quorumta/mail"
)

// nameKept is how much of a field's name is kept of one that is taken out.
const nameKept = 100

// Parse makes a field of "Name: value"; false where that has no name. What is not ASCII is
// encoded, but for an address that has no other form, if the header may have UTF-8 (RFC 6532).
func Parse(line string, utf8 bool) (Field, bool) {
	name, value, ok := strings.Cut(line, ":")
	if name = strings.Trim(name, " \t"); !ok || !IsName(name) {
		return "", false
	}
	f := Make(name, value)
	if plain, whole := f.ASCII(); whole || !utf8 {
		f = plain
	}
	return f.Folded(), true
}

// Written is a header whose fields are whole, those that from does not have being read by
// Parse. It is an error where one has no name.
func Written(from, to Header, utf8 bool) (Header, error) {
	to = slices.Clone(to)
	for i, f := range to {
		if slices.Contains(from, f) {
			continue
		}
		made, ok := Parse(string(f), utf8)
		if !ok {
			return nil, fmt.Errorf("%q is not a valid header field", f)
		}
		to[i] = made
	}
	return to, nil
}

// Edits are what makes the header to of the header from, with which a content begins. Fields
// that both have in the same order stay as they are. All of them are whole, as Make, Exact and
// Written have them.
func Edits(from, to Header) []mail.HeaderEdit {
	d := difference{from: from, left: map[Field]int{}}
	for _, f := range from {
		d.left[f]++
	}
	for _, f := range to {
		if d.left[f] > 0 {
			d.keep(f)
			continue
		}
		d.put.WriteString(string(f))
	}
	for len(d.from) > 0 {
		d.cut()
	}
	d.place()
	return d.edits
}

// difference is what Edits has found so far.
type difference struct {
	edits []mail.HeaderEdit
	from  Header          // what was not passed yet
	left  map[Field]int   // how often each is in it
	at    uint32          // the octets before it
	put   strings.Builder // what is new since
}

// pass goes behind the next field.
func (d *difference) pass() {
	d.left[d.from[0]]--
	d.at += uint32(len(d.from[0]))
	d.from = d.from[1:]
}

// keep goes behind a field that stays, and takes out those before it.
func (d *difference) keep(f Field) {
	for d.from[0] != f {
		d.cut()
	}
	d.place()
	d.pass()
}

func (d *difference) cut() {
	name := d.from[0].Name()
	d.edits = append(d.edits, mail.HeaderEdit{At: d.at, Cut: uint32(len(d.from[0])), Was: name[:min(len(name), nameKept)]})
	d.pass()
}

// place puts what is new in the place of what was taken out right before, or
// between the fields.
func (d *difference) place() {
	last := len(d.edits) - 1
	switch {
	case d.put.Len() == 0:
	case last >= 0 && d.edits[last].At+d.edits[last].Cut == d.at:
		d.edits[last].Put = d.put.String()
	default:
		d.edits = append(d.edits, mail.HeaderEdit{At: d.at, Put: d.put.String()})
	}
	d.put.Reset()
}

// Edited reads a content with the changes.
func Edited(content io.Reader, edits []mail.HeaderEdit) io.Reader {
	if len(edits) == 0 {
		return content
	}
	all := make([]io.Reader, 0, 3*len(edits)+1)
	at := int64(0)
	for _, e := range edits {
		all = append(all, io.LimitReader(content, int64(e.At)-at), &skipper{content, int64(e.Cut)}, strings.NewReader(e.Put))
		at = int64(e.At) + int64(e.Cut)
	}
	return io.MultiReader(append(all, content)...)
}

// Grown is how many octets longer the changes make a content.
func Grown(edits []mail.HeaderEdit) int64 {
	n := int64(0)
	for _, e := range edits {
		n += int64(len(e.Put)) - int64(e.Cut)
	}
	return n
}

// skipper passes over the next octets, and is at its end then.
type skipper struct {
	of io.Reader
	n  int64
}

// Read implements io.Reader.
func (s *skipper) Read([]byte) (int, error) {
	n := s.n
	s.n = 0
	if _, err := io.CopyN(io.Discard, s.of, n); err != nil && err != io.EOF {
		return 0, err
	}
	return 0, io.EOF
}
