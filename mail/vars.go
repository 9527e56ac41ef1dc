package mail

import (
	"slices"
	"strings"
)

// Var is a string variable set by a rule, available in expressions as vars.NAME.
type Var struct {
	Name string `json:"Name"`
	Text string `json:"Text"`
}

// Vars is a list of variables, sorted by unique name. Lists are shared and never modified in place.
type Vars []Var

// Get returns the value of a variable, or "" if it is not set.
func (v Vars) Get(name string) string {
	if i, ok := v.find(name); ok {
		return v[i].Text
	}
	return ""
}

// With returns v with name set to text. An empty value is stored too, because it overrides an earlier rule's
// value.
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

// Merge returns v merged with later, whose values take precedence.
func (v Vars) Merge(later Vars) Vars {
	if len(v) == 0 {
		return later
	}
	for _, l := range later {
		v = v.With(l.Name, l.Text)
	}
	return v
}

// find returns the index of name, or its insertion point and false.
func (v Vars) find(name string) (index int, ok bool) {
	return slices.BinarySearchFunc(v, name, func(v Var, name string) int { return strings.Compare(v.Name, name) })
}
