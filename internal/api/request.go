package api

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	admin "quorumta/internal/admin/api"
	"quorumta/internal/mail"
)

// request is what an application has said, or what is wrong with that in the API's own words.
type request[Q any] struct {
	q   Q
	err error
}

// ReadJSON implements admin.JSONReader.
func (r *request[Q]) ReadJSON(text []byte) {
	text = bytes.TrimPrefix(text, []byte("\ufeff"))
	err := decode(text, &r.q)
	var syntax *json.SyntaxError
	switch {
	case err == nil:
	case errors.As(err, &syntax):
		r.err = invalid("the request is not JSON: %v, at octet %d", syntax, syntax.Offset)
	case !json.Valid(text):
		r.err = invalid("the request is not JSON: it is empty, or ends too early")
	default:
		r.err = invalid("%s", mistake("", reflect.TypeFor[Q](), text))
	}
}

// decode refuses keys that it does not know.
func decode(text []byte, into any) error {
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	return d.Decode(into)
}

// mistake says where below a path, and why, JSON does not fit a type; "" if it does.
func mistake(path string, t reflect.Type, text []byte) string {
	if decode(text, reflect.New(t).Interface()) == nil {
		return ""
	}
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	var list []json.RawMessage
	var object map[string]json.RawMessage
	switch what := expected(t); {
	case what == aList && json.Unmarshal(text, &list) == nil:
		for i := range list {
			if m := mistake(fmt.Sprintf("%s[%d]", path, i), t.Elem(), list[i]); m != "" {
				return m
			}
		}
	case what == anObject && json.Unmarshal(text, &object) == nil:
		if m := mistakeWithin(path, t, object); m != "" {
			return m
		}
	}
	if path == "" {
		path = "the request"
	}
	return path + ": " + expected(t) + " is expected"
}

// mistakeWithin is mistake for the keys of an object.
func mistakeWithin(path string, t reflect.Type, object map[string]json.RawMessage) string {
	for _, key := range slices.Sorted(maps.Keys(object)) {
		at := strings.TrimPrefix(fmt.Sprintf("%s.%.100s", path, mail.Printable(key)), ".")
		of, keys := typeOfKey(t, key)
		m := at + ": unknown field; the fields are " + strings.Join(keys, ", ")
		if of != nil {
			m = mistake(at, of, object[key])
		}
		if m == "" {
			continue
		}
		var name string
		if t == reflect.TypeFor[Attachment]() && json.Unmarshal(object["name"], &name) == nil {
			m += inFile(name)
		}
		return m
	}
	return ""
}

// typeOfKey is the type of what a key of an object has; nil for a key that is not known, and then all
// that are.
func typeOfKey(t reflect.Type, key string) (of reflect.Type, keys []string) {
	if t.Kind() == reflect.Map {
		return t.Elem(), nil
	}
	for f := range t.Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if strings.EqualFold(name, key) {
			return f.Type, nil
		}
		keys = append(keys, name)
	}
	return nil, keys
}

const aList, anObject = "a list", "an object"

// expected is what JSON has for a type.
func expected(t reflect.Type) string {
	switch {
	case t == reflect.TypeFor[admin.Time]():
		return "a time, as 2026-12-24T18:00:00Z,"
	case t == reflect.TypeFor[[]byte]():
		return "base64 with + and / and = at its end, as " + base64.StdEncoding.EncodeToString([]byte("%PDF")) + ","
	case t.Kind() == reflect.Slice:
		return aList
	case t.Kind() == reflect.Map, t.Kind() == reflect.Struct:
		return anObject
	case t.Kind() == reflect.String:
		return "a text"
	case t.Kind() == reflect.Bool:
		return "true or false"
	}
	return "a whole number"
}
