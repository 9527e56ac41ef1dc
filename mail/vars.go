package mail

import (
	"slices"
	"strings"
)

// Var is a text that a rule has set under a name: vars.NAME in expressions.
type Var struct{ Name, Text string }

// Vars are texts by name: sorted, and no name stands twice. They are shared, and
// never changed in place.
type Vars []Var

// Get is the text under a name; "" where none was set.
func (v Vars) Get(name string) string {
	if i, ok := v.find(name); ok {
		return v[i].Text
	}
	return ""
}

// With is v with a text under a name, in the place of an earlier one. The empty text
// stays: it takes back what an earlier rule has said.
func (v Vars) With(name, text string) Vars {
	i, ok := v.find(name)
	if ok && v[i].Text == text {
		return v
	}
	rest := v[i:]
	if ok {
		rest = rest[1:]
	}
	return slices.Concat(v[:i], Vars{{name, text}}, rest)
}

// And is v with all that was set later.
func (v Vars) And(later Vars) Vars {
	if len(v) == 0 {
		return later
	}
	for _, l := range later {
		v = v.With(l.Name, l.Text)
	}
	return v
}

func (v Vars) find(name string) (at int, ok bool) {
	return slices.BinarySearchFunc(v, name, func(v Var, name string) int { return strings.Compare(v.Name, name) })
}
