package rules

import (
	"reflect"
	"strings"

	"quorumta/internal/config"
)

// NameClients reports whether rules use client.name that are applied to a message
// when its client has gone: those of routers, sites, reports and the like.
func NameClients(f *config.File) bool {
	later := *f
	later.Policy, later.Priorities = config.Policy{}, nil
	return mentions(reflect.ValueOf(later), "client.name")
}

// mentions reports whether a text is in a string somewhere in a value.
func mentions(v reflect.Value, text string) (found bool) {
	eachText(v, func(s string) { found = found || strings.Contains(s, text) })
	return found
}

// eachText calls f for the strings in a value.
func eachText(v reflect.Value, f func(string)) {
	switch v.Kind() {
	case reflect.String:
		f(v.String())
	case reflect.Pointer, reflect.Interface:
		if !v.IsNil() {
			eachText(v.Elem(), f)
		}
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			eachText(v.Index(i), f)
		}
	case reflect.Map:
		for _, key := range v.MapKeys() {
			eachText(v.MapIndex(key), f)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Type().Field(i).IsExported() {
				eachText(v.Field(i), f)
			}
		}
	}
}
