package schema

import (
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"quorumta/config/strict"
)

// Value is a string in a decoded configuration.
type Value struct {
	Key *Key
	// Path locates the value, as in "routers[2].redirect.files[0]".
	Path, Text string

	// section is the struct that has the key.
	section reflect.Value
}

// mixedPaths is implemented by sections with keys of which only some values are paths.
type mixedPaths interface {
	IsPath(key, value string) bool
}

// IsPath reports whether the value is a path, or an expression that returns one.
func (v Value) IsPath() bool {
	if v.Key.PathUse.Kind == "" || v.Text == "" {
		return false
	}
	if v.Key.PathUse.Kind == Program {
		// Only the first word of a command names the program.
		return strings.HasSuffix(v.Path, "[0]") && filepath.IsAbs(v.Text) && !strings.Contains(v.Text, "${")
	}
	section, ok := v.section.Addr().Interface().(mixedPaths)
	return !ok || section.IsPath(v.Key.Name, v.Text)
}

// IsOptional reports whether the configuration allows the file that the value names to be missing.
func (v Value) IsOptional() bool {
	flag := v.Key.Sibling(v.Key.tag("optional_if"))
	return flag != nil && v.section.FieldByIndex(flag.field.Index).Bool()
}

// Rewrite calls f for each string in config, which must have the type that s describes, and stores the result
// if it differs. Keys are visited in the order of their declarations, and the entries of a map by name.
func Rewrite[T any](s *Schema, config *T, f func(Value) string) {
	rewrite(reflect.ValueOf(config).Elem(), Value{Key: s.root}, f)
}

// Visit is like Rewrite, but changes nothing.
func Visit[T any](s *Schema, config *T, f func(Value)) {
	Rewrite(s, config, func(v Value) string {
		f(v)
		return v.Text
	})
}

// ResolvePaths makes the paths in a section absolute, relative to dir.
func ResolvePaths[T any](section *T, dir string) {
	Rewrite(New[T](), section, func(v Value) string {
		if v.IsPath() && v.Key.Form == strict.Plain && !filepath.IsAbs(v.Text) {
			return filepath.Join(dir, v.Text)
		}
		return v.Text
	})
}

// rewrite applies f to the strings in x, which is at the place that at describes. It reports whether any changed.
func rewrite(x reflect.Value, at Value, f func(Value) string) (changed bool) {
	child := at
	switch x.Kind() {
	case reflect.String:
		at.Text = x.String()
		if text := f(at); text != at.Text {
			x.SetString(text)
			return true
		}
	case reflect.Pointer:
		return !x.IsNil() && rewrite(x.Elem(), at, f)
	case reflect.Struct:
		for _, k := range at.Key.Keys {
			if field := x.FieldByIndex(k.field.Index); mayHoldStrings(field) { // building the path is slow
				changed = rewrite(field, Value{Key: k, Path: strict.JoinPath(at.Path, k.Name), section: x}, f) || changed
			}
		}
	case reflect.Slice:
		for i := range x.Len() {
			child.Path = at.Path + "[" + strconv.Itoa(i) + "]"
			changed = rewrite(x.Index(i), child, f) || changed
		}
	case reflect.Map:
		names := x.MapKeys()
		slices.SortFunc(names, func(a, b reflect.Value) int { return strings.Compare(a.String(), b.String()) })
		for _, name := range names {
			entry := reflect.New(x.Type().Elem()).Elem() // the entries of a map are not addressable
			entry.Set(x.MapIndex(name))
			child.Path = strict.JoinPath(at.Path, name.String())
			if rewrite(entry, child, f) {
				x.SetMapIndex(name, entry)
				changed = true
			}
		}
	}
	return changed
}

// mayHoldStrings reports false if rewrite would find no string in x.
func mayHoldStrings(x reflect.Value) bool {
	switch x.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map:
		return !x.IsNil()
	}
	return x.Kind() == reflect.String || x.Kind() == reflect.Struct
}
