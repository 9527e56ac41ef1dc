package compile

import (
	"reflect"
	"strings"

	"quorumta/config"
)

// UsesClientName reports whether client.name is used by rules that run after the client has disconnected, such as
// routers, sites and DSN rules.
func UsesClientName(f *config.File) bool {
	later := *f
	later.Policy = config.Policy{}
	later.Priorities = nil
	later.Keep.Subjects = ""
	return containsText(reflect.ValueOf(later), "client.name")
}

// containsText reports whether any string within v contains text.
func containsText(v reflect.Value, text string) (found bool) {
	walkStrings(v, func(s string) { found = found || strings.Contains(s, text) })
	return found
}

// walkStrings calls f for every string within v, skipping unexported fields.
func walkStrings(v reflect.Value, f func(string)) {
	switch v.Kind() {
	case reflect.String:
		f(v.String())
	case reflect.Pointer, reflect.Interface:
		if !v.IsNil() {
			walkStrings(v.Elem(), f)
		}
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			walkStrings(v.Index(i), f)
		}
	case reflect.Map:
		for _, key := range v.MapKeys() {
			walkStrings(v.MapIndex(key), f)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Type().Field(i).IsExported() {
				walkStrings(v.Field(i), f)
			}
		}
	}
}
