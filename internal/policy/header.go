package policy

import (
	"strings"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"

	"quorumta/mail"
)

// textMap is a map of texts in which "" stands for what is not there.
type textMap struct {
	traits.Mapper
	get func(name string) (text string, there bool)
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
		_, there := m.get(string(text))
		return types.Bool(there)
	}
	return m.Mapper.Contains(name)
}

// newFieldMap is a header as routers see it, with fields by their names in lower case:
// they can be asked for in whatever case, and a message that lacks one must not wait.
func newFieldMap(fields map[string]string) textMap {
	return textMap{types.NewStringStringMap(types.DefaultTypeAdapter, fields), func(name string) (string, bool) {
		text, there := fields[strings.ToLower(name)]
		return text, there
	}}
}

// newVarMap is what rules have set, each text read by a function.
func newVarMap(vars mail.Vars, read func(string) string) textMap {
	texts := make(map[string]string, len(vars))
	for _, v := range vars {
		texts[v.Name] = read(v.Text)
	}
	return textMap{types.NewStringStringMap(types.DefaultTypeAdapter, texts), func(name string) (string, bool) {
		text, there := texts[name]
		return text, there
	}}
}

// someFields is a header whose fields are asked for one by one.
type someFields struct {
	traits.Mapper
	facts *activation
}

func (m someFields) field(name ref.Val) (text string, there bool, err error) {
	written, _ := name.(types.String) // the type of header has no other keys
	return m.facts.Field(strings.ToLower(string(written)))
}

// Find implements traits.Mapper.
func (m someFields) Find(name ref.Val) (ref.Val, bool) { return m.Get(name), true }

// Get implements traits.Mapper.
func (m someFields) Get(name ref.Val) ref.Val {
	text, _, err := m.field(name)
	if err != nil {
		return types.WrapErr(err)
	}
	return types.String(text)
}

// Contains implements traits.Mapper.
func (m someFields) Contains(name ref.Val) ref.Val {
	_, there, err := m.field(name)
	if err != nil {
		return types.WrapErr(err)
	}
	return types.Bool(there)
}

// Size implements traits.Mapper.
func (m someFields) Size() ref.Val {
	all, err := m.facts.Header()
	if err != nil {
		return types.WrapErr(err)
	}
	return types.Int(len(all))
}

// Iterator implements traits.Mapper. Where the header cannot be had, the error is its one name.
func (m someFields) Iterator() traits.Iterator {
	all, err := m.facts.Header()
	if err != nil {
		return types.NewRefValList(types.DefaultTypeAdapter, []ref.Val{types.WrapErr(err)}).Iterator()
	}
	return newFieldMap(all).Iterator()
}
