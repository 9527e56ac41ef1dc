package config

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"quorumta/internal/config/diagnostic"
	"quorumta/internal/config/keydocs"
)

// documented is a row of the table of keys.
type documented struct{ kind, value, what string }

// table reads the table of keys; a key that stands in it twice is a fault.
func table(t *testing.T) map[string]documented {
	t.Helper()
	rows := map[string]documented{}
	for _, k := range keydocs.Keys() {
		if _, twice := rows[k.Path]; twice {
			t.Errorf("%s has two rows", k.Path)
		}
		rows[k.Path] = documented{k.Type, k.Default, k.What}
	}
	return rows
}

// keys calls f for each key that a file may have, with its type, and its default where
// defaults has one. Sections that only group their keys are left out.
func keys(of reflect.Type, value reflect.Value, path string, f func(path string, of reflect.Type, value reflect.Value)) {
	optional := of.Kind() == reflect.Pointer
	if optional {
		of, value = of.Elem(), reflect.Value{}
	}
	_, scalar := reflect.New(of).Interface().(interface{ Parse(string) error })
	rows := of.Kind() == reflect.Slice && of.Elem().Kind() == reflect.Struct
	switch {
	case scalar:
	case rows:
		path += "[]"
	case of.Kind() == reflect.Map:
		path += ".NAME"
	}
	if path != "" && (scalar || optional || of.Kind() != reflect.Struct) {
		f(path, of, value)
	}
	switch {
	case scalar:
		return
	case rows && reflect.New(of.Elem()).MethodByName("Parse").IsValid():
		return
	case rows, of.Kind() == reflect.Map && of.Elem().Kind() == reflect.Struct:
		of, value = of.Elem(), reflect.Value{}
	case of.Kind() == reflect.Map && of.Elem().Kind() == reflect.Pointer:
		of, value = of.Elem().Elem(), reflect.Value{}
	case of.Kind() != reflect.Struct:
		return
	}
	for i := range of.NumField() {
		tag := of.Field(i).Tag.Get("yaml")
		if tag == "" {
			continue
		}
		var inner reflect.Value
		if value.IsValid() {
			inner = value.Field(i)
		}
		keys(of.Field(i).Type, inner, strings.TrimPrefix(path+"."+tag, "."), f)
	}
}

// TestEveryKeyIsDocumented: each key has a row in the table of keys, with the default
// that it has, and each row is a key.
func TestEveryKeyIsDocumented(t *testing.T) {
	rows := table(t)
	all := maps.Clone(rows)
	keys(reflect.TypeFor[File](), reflect.ValueOf(*defaults()), "", func(path string, of reflect.Type, value reflect.Value) {
		if stage, key, ok := strings.Cut(path, "[]."); ok && (stage == "policy.connect" || stage == "policy.content") { // rows as in policy.rcpt
			path = "policy.rcpt[]." + key
			if _, ok := all[path]; ok {
				return
			}
		}
		row, ok := rows[path]
		delete(rows, path)
		switch {
		case !ok:
			t.Errorf("%s has no row", path)
		case !value.IsValid() || value.IsZero() || of.Kind() == reflect.Slice:
		case !is(value, strings.Trim(row.value, "`")):
			t.Errorf("%s is %v by default, and the table says %s", path, value, row.value)
		}
	})
	for path := range rows {
		t.Errorf("there is no key %s", path)
	}
}

// is reports whether a text is read as the value.
func is(value reflect.Value, text string) bool {
	read := reflect.New(value.Type())
	if s, ok := read.Interface().(interface{ Parse(string) error }); ok {
		return s.Parse(text) == nil && read.Elem().Equal(value)
	}
	return fmt.Sprint(value) == text
}

// TestConditionsSeeWhatIsDocumented: a condition may use the groups of variables that
// its row names, and no others.
func TestConditionsSeeWhatIsDocumented(t *testing.T) {
	groups := map[string]string{
		"client": `client.helo == ""`, "sender": `sender.address == ""`, "rcpt": `rcpt.domain == ""`, "message": `message.size == 0`,
		"header": `"x" in header`, "from": `from.domain == ""`, "address": `address.domain == ""`, "site": `site.key == ""`, "router": `router == ""`,
		"report": `report == ""`, "error": `error == ""`, "reply": `reply.code == 0`,
	}
	all := strings.Join(slices.Collect(maps.Values(groups)), " || ")
	unknown := regexp.MustCompile(`(?:unknown name (\w+)|(\w+)(?:\.\w+)? is not available here)`)
	named := regexp.MustCompile("`(\\w+)[.\\w]*`")
	rows := table(t)
	for path, row := range rows {
		if row.kind != "condition" {
			continue
		}
		if _, other, same := strings.Cut(row.what, "the same variables as `"); same {
			row = rows[strings.Trim(other, "`")]
		}
		_, list, ok := strings.Cut(row.what, "Variables: ")
		if !ok {
			t.Errorf("%s: the row does not say what the condition sees", path)
		}
		list, _, _ = strings.Cut(list, ";")
		want := map[string]bool{}
		for _, m := range named.FindAllStringSubmatch(list, -1) {
			want[m[1]] = true
		}
		got := maps.Clone(want)
		clear(got)
		for group := range groups {
			got[group] = true
		}
		for _, f := range faults(t, merged(t, example, alone(path, all))) {
			for _, m := range unknown.FindAllStringSubmatch(f.What, -1) {
				delete(got, m[1]+m[2])
			}
		}
		if !maps.Equal(got, want) {
			t.Errorf("%s sees %v, and its row says %v", path, slices.Sorted(maps.Keys(got)), slices.Sorted(maps.Keys(want)))
		}
	}
}

// alone is a file with nothing but a text at the path of a key, in the only row of each
// list.
func alone(path, text string) string {
	var value any = text
	parts := strings.Split(path, ".")
	for _, part := range slices.Backward(parts) {
		name, list := strings.CutSuffix(part, "[]")
		if list {
			value = []any{value}
		}
		value = map[string]any{name: value}
	}
	out, _ := yaml.Marshal(value) // of maps and texts
	return string(out)
}

// merged is a file with the sections of another in the place of its own. Names that
// both have, of nets, lists, transports and the like, stay beside each other.
func merged(t *testing.T, file, more string) string {
	t.Helper()
	var a, b map[string]any
	if err := errors.Join(yaml.Unmarshal([]byte(file), &a), yaml.Unmarshal([]byte(more), &b)); err != nil {
		t.Fatalf("%s\n%v", more, err)
	}
	for key, value := range b {
		switch own := a[key].(type) {
		case map[string]any:
			section, ok := value.(map[string]any)
			if !ok {
				break
			}
			maps.Copy(own, section)
			value = own
		case []any:
			if rows, ok := value.([]any); ok && key == "transports" {
				value = append(slices.DeleteFunc(own, func(x any) bool {
					return slices.ContainsFunc(rows, func(y any) bool { return name(x) == name(y) })
				}), rows...)
			}
		}
		a[key] = value
	}
	out, err := yaml.Marshal(a)
	if err != nil {
		t.Fatal(err)
	}
	return string(out)
}

func name(row any) any {
	section, _ := row.(map[string]any)
	return section["name"]
}

// faults are all that is wrong in a file.
func faults(t *testing.T, text string) diagnostic.Faults {
	t.Helper()
	var found diagnostic.Faults
	if _, err := Load(write(t, text), ""); err != nil && !errors.As(err, &found) {
		t.Fatal(err)
	}
	return found
}
