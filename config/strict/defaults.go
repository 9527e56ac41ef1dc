package strict

import (
	"reflect"

	"go.yaml.in/yaml/v3"
)

// fieldDefault is the parsed default tag of the field with the given index.
type fieldDefault struct {
	index []int
	value *yaml.Node
}

// NewValue returns an addressable value of the given type, in which each field with a default tag has that value,
// unless it is also tagged zero:"unset". It panics if a default is invalid.
func (d *Decoder) NewValue(typ reflect.Type) reflect.Value {
	v := reflect.New(typ).Elem()
	for _, f := range d.defaultsOf(typ) {
		decodeTag(f.value, v.FieldByIndex(f.index))
	}
	return v
}

// WithDefaults returns a copy of a struct in which each zero field that is tagged zero:"unset" has its default.
// It does not descend into nested sections. It parses the tags, so do not call it for each message.
func WithDefaults[T any](section T) T {
	for field, v := range reflect.ValueOf(&section).Elem().Fields() {
		if text := field.Tag.Get("default"); text != "" && staysUnset(field) && v.IsZero() {
			v.Set(TagValue(text, field.Type))
		}
	}
	return section
}

// TagValue decodes the YAML text of a tag into a value of the given type. It panics if the text is invalid.
func TagValue(text string, typ reflect.Type) reflect.Value {
	v := reflect.New(typ).Elem()
	decodeTag(ParseTag(text), v)
	return v
}

// ParseTag parses the YAML text of a tag. It panics if the text is invalid.
func ParseTag(text string) *yaml.Node {
	var doc yaml.Node
	if err := yaml.Unmarshal([]byte(text), &doc); err != nil {
		panic("strict: invalid tag value " + text + ": " + err.Error())
	}
	return doc.Content[0]
}

func decodeTag(n *yaml.Node, v reflect.Value) {
	plain := Decoder{Positions: map[string]Position{}}
	plain.Decode(n, v, "")
	if len(plain.Errors) > 0 {
		panic("strict: invalid tag value for " + v.Type().String() + ": " + plain.Errors[0].Message)
	}
}

// staysUnset reports whether the field keeps its zero value if its key is absent.
func staysUnset(field reflect.StructField) bool { return field.Tag.Get("zero") == "unset" }

// defaultsOf returns the defaults of a struct type, including those of the structs that it contains directly.
func (d *Decoder) defaultsOf(typ reflect.Type) (all []fieldDefault) {
	if typ.Kind() != reflect.Struct {
		return nil
	}
	if cached, ok := d.defaults[typ]; ok {
		return cached
	}
	for field := range typ.Fields() {
		if field.Tag.Get("yaml") == "" {
			continue
		}
		for _, inner := range d.defaultsOf(field.Type) {
			all = append(all, fieldDefault{append([]int{field.Index[0]}, inner.index...), inner.value})
		}
		if text := field.Tag.Get("default"); text != "" && !staysUnset(field) {
			all = append(all, fieldDefault{field.Index, ParseTag(text)})
		}
	}
	if d.defaults == nil {
		d.defaults = map[reflect.Type][]fieldDefault{}
	}
	d.defaults[typ] = all
	return all
}
