package filter

import (
	"slices"

	"quorumta/mail/header"
)

// Change says what an Edit does.
type Change uint8

// The changes of a header that milters know.
const (
	// Add puts a field at the end.
	Add Change = iota + 1
	// Insert puts a field at the place At of the header as it goes out, where our own Received
	// is the first at 0.
	Insert
	// Replace changes the At-th field of the name, from 1, and takes it out where the value
	// is "". Where the header has not as many it adds the field.
	Replace
)

// Edit is one change of a header.
type Edit struct {
	Do   Change
	At   int
	Name string
	// Value is what stands behind the colon, octet by octet, for it may be signed.
	Value string
	// Most is the longest field that who asks for the change was shown, in octets: others do
	// not count for At. 0: there is none.
	Most int
}

// Shown reports whether a filter sees a field: a line that is none has no name, and some cannot
// take long ones.
func Shown(f header.Field, most int) bool { return f.Name() != "" && (most == 0 || len(f) <= most) }

// Apply makes the changes in a header, which is the client's, and leaves h as it is. above is
// how many of the first fields go before our own Received.
func Apply(h header.Header, edits []Edit) (changed header.Header, above int) {
	h = slices.Clone(h)
	for _, e := range edits {
		if !header.IsName(e.Name) {
			continue
		}
		made := header.Exact(e.Name, e.Value)
		if e.Do == Insert {
			at := e.At
			if at <= above {
				above++
			} else {
				at = above + behind(h[above:], at-above-1, e.Most)
			}
			h = slices.Insert(h, at, made)
			continue
		}
		at := len(h)
		if e.Do == Replace {
			at = find(h, &e)
		}
		switch {
		case at == len(h) && (e.Do == Add || e.Value != ""):
			h = append(h, made)
		case at < len(h) && e.Value == "":
			h = slices.Delete(h, at, at+1)
			if at < above {
				above--
			}
		case at < len(h):
			h[at] = made
		}
	}
	return h, above
}

// behind is the place behind the first n fields that are shown.
func behind(h header.Header, n, most int) int {
	for i, f := range h {
		if n <= 0 {
			return i
		}
		if Shown(f, most) {
			n--
		}
	}
	return len(h)
}

// find is where the field is that an edit is about; the header's length where there is none.
func find(h header.Header, e *Edit) int {
	nth := e.At
	for i, f := range h {
		if f.Is(e.Name) && Shown(f, e.Most) {
			if nth--; nth <= 0 {
				return i
			}
		}
	}
	return len(h)
}
