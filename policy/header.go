package policy

import (
	"strings"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"

	"quorumta/mail"
)

// textMap is a CEL string map in which a missing key has the value "".
type textMap struct {
	traits.Mapper
	get func(name string) (text string, exists bool)
}

// Find implements traits.Mapper.
func (m textMap) Find(name ref.Val) (ref.Val, bool) {
	text, ok := name.(types.String)
	if !ok {
		return m.Mapper.Find(name)
	}
	found, _ := m.get(string(text))
	return types.String(found), true
}

// Get implements traits.Mapper.
func (m textMap) Get(name ref.Val) ref.Val {
	if value, ok := m.Find(name); ok {
		return value
	}
	return m.Mapper.Get(name)
}

// Contains implements traits.Mapper.
func (m textMap) Contains(name ref.Val) ref.Val {
	if text, ok := name.(types.String); ok {
		_, exists := m.get(string(text))
		return types.Bool(exists)
	}
	return m.Mapper.Contains(name)
}

// newFieldMap returns a CEL map for header fields keyed by lowercase name. Lookups ignore case, and a missing
// field is "" so that it does not defer the message.
func newFieldMap(fields map[string]string) textMap {
	return textMap{types.NewStringStringMap(types.DefaultTypeAdapter, fields), func(name string) (string, bool) {
		text, exists := fields[strings.ToLower(name)]
		return text, exists
	}}
}

// newVarMap returns a CEL map of the variables that rules have set, with transform applied to each value.
func newVarMap(vars mail.Vars, transform func(string) string) textMap {
	texts := make(map[string]string, len(vars))
	for _, v := range vars {
		texts[v.Name] = transform(v.Text)
	}
	return textMap{types.NewStringStringMap(types.DefaultTypeAdapter, texts), func(name string) (string, bool) {
		text, exists := texts[name]
		return text, exists
	}}
}

// lazyHeader is a CEL map that fetches header fields one at a time.
type lazyHeader struct {
	traits.Mapper
	input *activation
}

// field fetches the named header field, ignoring case.
func (h lazyHeader) field(name ref.Val) (text string, exists bool, err error) {
	fieldName, _ := name.(types.String) // header has only string keys
	return h.input.HeaderField(strings.ToLower(string(fieldName)))
}

// Find implements traits.Mapper.
func (h lazyHeader) Find(name ref.Val) (ref.Val, bool) { return h.Get(name), true }

// Get implements traits.Mapper.
func (h lazyHeader) Get(name ref.Val) ref.Val {
	text, _, err := h.field(name)
	if err != nil {
		return types.WrapErr(err)
	}
	return types.String(text)
}

// Contains implements traits.Mapper.
func (h lazyHeader) Contains(name ref.Val) ref.Val {
	_, exists, err := h.field(name)
	if err != nil {
		return types.WrapErr(err)
	}
	return types.Bool(exists)
}

// Size implements traits.Mapper.
func (h lazyHeader) Size() ref.Val {
	all, err := h.input.Header()
	if err != nil {
		return types.WrapErr(err)
	}
	return types.Int(len(all))
}

// Iterator implements traits.Mapper. If the header cannot be read, it yields the error as the only key.
func (h lazyHeader) Iterator() traits.Iterator {
	all, err := h.input.Header()
	if err != nil {
		return types.NewRefValList(types.DefaultTypeAdapter, []ref.Val{types.WrapErr(err)}).Iterator()
	}
	return newFieldMap(all).Iterator()
}
