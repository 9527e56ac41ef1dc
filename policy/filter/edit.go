package filter

import (
	"slices"

	"quorumta/mail/header"
)

// EditKind is the kind of an Edit.
type EditKind uint8

// The header modifications of the milter protocol.
const (
	// EditAdd appends a field.
	EditAdd EditKind = iota + 1
	// EditInsert inserts a field at index Index of the outgoing header, in which our own Received field is at 0.
	EditInsert
	// EditReplace replaces field number Index among those with the given name, counting from 1, or removes it if the value is "".
	// If there are fewer such fields, it appends the field.
	EditReplace
)

// Edit is one modification of a header.
type Edit struct {
	Kind  EditKind
	Index int
	Name  string
	// Value is the exact text after the colon. It must not be altered, because it may be signed.
	Value string
	// MaxFieldSize is the size in octets of the longest field that the filter could see. Longer fields do not count
	// toward Index. 0 means no limit.
	MaxFieldSize int
}

// IsVisible reports whether f is sent to a filter: it must have a name and be at most limit octets long. A limit
// of 0 means no limit.
func IsVisible(f header.Field, limit int) bool {
	return f.Name() != "" && (limit == 0 || len(f) <= limit)
}

// ApplyEdits returns a copy of the client's header h with the edits applied. above is the number of leading fields
// that go before our own Received field.
func ApplyEdits(h header.Header, edits []Edit) (changed header.Header, above int) {
	h = slices.Clone(h)
	for _, e := range edits {
		if !header.IsName(e.Name) {
			continue
		}
		field := header.NewRawField(e.Name, e.Value)
		// The index of an insertion counts our Received field, which is not in h.
		if e.Kind == EditInsert {
			at := e.Index
			if at <= above {
				above++
			} else {
				at = above + indexAfterVisible(h[above:], at-above-1, e.MaxFieldSize)
			}
			h = slices.Insert(h, at, field)
			continue
		}
		at := len(h)
		if e.Kind == EditReplace {
			at = findEditTarget(h, &e)
		}
		switch {
		case at == len(h) && (e.Kind == EditAdd || e.Value != ""):
			h = append(h, field)
		// Replacing a field with an empty value deletes it.
		case at < len(h) && e.Value == "":
			h = slices.Delete(h, at, at+1)
			if at < above {
				above--
			}
		case at < len(h):
			h[at] = field
		}
	}
	return h, above
}

// indexAfterVisible returns the index after the first n fields that the filter sees.
func indexAfterVisible(h header.Header, n, limit int) int {
	for i, f := range h {
		if n <= 0 {
			return i
		}
		if IsVisible(f, limit) {
			n--
		}
	}
	return len(h)
}

// findEditTarget returns the index of the field that e refers to, or len(h) if there is none.
func findEditTarget(h header.Header, e *Edit) int {
	nth := e.Index
	for i, f := range h {
		if f.Is(e.Name) && IsVisible(f, e.MaxFieldSize) {
			nth--
			if nth <= 0 {
				return i
			}
		}
	}
	return len(h)
}
