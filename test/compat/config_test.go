package compat

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"quorumta/config"
)

// minimalConfig sets only the required keys.
const minimalConfig = `node: n1
hostname: relay.example
postmaster: postmaster@corp.example
data: /data
cluster: {listen: "10.0.0.1:7900", members: {n1: "10.0.0.1:7900"}, tls: {ca: cert.pem, cert: cert.pem, key: key.pem}}
listeners: [{name: mx, address: ":25"}]
routers: [{name: internet, mx: {}}]
`

// All configuration keys still exist with the same value syntax. The defaults are unchanged, and so is the
// meaning of a file that sets every key.
func TestOfferedConfiguration(t *testing.T) {
	Check(t, "testdata/configuration.txt", withLegacyNames(keys(reflect.TypeFor[config.File](), "")))
	Check(t, "testdata/defaults.txt", loadedValues(t, minimalConfig))
	everything, err := os.ReadFile("testdata/everything.yaml")
	if err != nil {
		t.Fatal(err)
	}
	Check(t, "testdata/everything.txt", loadedValues(t, string(everything)))
}

// loadedValues loads a configuration and lists its effective values.
func loadedValues(t *testing.T, text string) []string {
	t.Helper()
	dir := t.TempDir()
	path := filepath.Join(dir, "quorumta.yaml")
	files := map[string]string{"quorumta.yaml": text, "zone": "$ORIGIN corp.example.\n@ 3600 IN SOA ns. h. 1 1 1 1 1\n"}
	for _, name := range []string{"cert.pem", "key.pem", "secrets", "aliases", "postgres.dsn", "mysql.dsn"} {
		files[name] = "x"
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Mkdir(filepath.Join(dir, "reports"), 0o700); err != nil {
		t.Fatal(err)
	}
	f, err := config.Load(path, "")
	if err != nil {
		t.Fatal(err)
	}
	items := values(reflect.ValueOf(f).Elem(), "")
	for i, item := range items {
		items[i] = strings.ReplaceAll(item, dir+"/", "")
	}
	return withLegacyNames(items)
}

// withLegacyNames adds a copy of each "path: meaning" item with the legacy names in its path.
func withLegacyNames(items []string) []string {
	for _, item := range items {
		path, _, _ := strings.Cut(item, ": ")
		standard := strings.Split(path, ".")
		legacy, of := slices.Clone(standard), reflect.TypeFor[config.File]()
		for i, element := range standard {
			name, _, _ := strings.Cut(element, "[")
			var other string
			if of, other = declaration(of, name); other != "" {
				legacy[i] = other + element[len(name):]
			}
		}
		items = append(items, strings.Join(legacy, ".")+item[len(path):])
	}
	return items
}

// declaration returns the type and the legacy name of a key in a section, a list of sections or a map.
func declaration(section reflect.Type, name string) (of reflect.Type, legacy string) {
	for section.Kind() == reflect.Pointer || section.Kind() == reflect.Slice {
		section = section.Elem()
	}
	if section.Kind() == reflect.Map {
		return section.Elem(), ""
	}
	for i := 0; section.Kind() == reflect.Struct && i < section.NumField(); i++ {
		if f := section.Field(i); f.Tag.Get("yaml") == name {
			return f.Type, f.Tag.Get("legacy")
		}
	}
	return section, ""
}

// scalarForm returns the name of the type, and reports whether its values are written as a single string.
func scalarForm(of reflect.Type) (string, bool) {
	_, ok := reflect.PointerTo(of).MethodByName("Parse")
	return strings.ToLower(of.Name()), ok
}

// keys lists the keys of a configuration type with the format of their values.
func keys(of reflect.Type, path string) (items []string) {
	if form, ok := scalarForm(of); ok {
		return []string{path + ": " + form}
	}
	switch of.Kind() {
	case reflect.Pointer:
		return keys(of.Elem(), path)
	case reflect.Slice:
		return keys(of.Elem(), path+"[]")
	case reflect.Map:
		return keys(of.Elem(), path+".NAME")
	case reflect.Struct:
		if _, ok := reflect.PointerTo(of).MethodByName("Shorthand"); ok { // can be abbreviated to the value of its first key
			switch of.Field(0).Type.Kind() {
			case reflect.String, reflect.Slice:
				items = keys(of.Field(0).Type, path)
			}
		}
		for f := range of.Fields() {
			if tag := f.Tag.Get("yaml"); tag != "" {
				items = append(items, keys(f.Type, strings.TrimPrefix(path+"."+tag, "."))...)
			}
		}
		return items
	}
	return []string{path + ": " + of.Kind().String()}
}

// values lists the keys that are set, with their values.
func values(v reflect.Value, path string) (items []string) {
	if v.IsZero() && v.Kind() != reflect.Bool {
		return nil
	}
	if form, ok := scalarForm(v.Type()); ok {
		switch form {
		case "duration":
			v = v.Convert(reflect.TypeFor[time.Duration]())
		case "prefix":
			v = v.Convert(reflect.TypeFor[netip.Prefix]())
		}
		return []string{fmt.Sprintf("%s: %v", path, v.Interface())}
	}
	switch v.Kind() {
	case reflect.Pointer:
		if _, ok := v.Type().MethodByName("Shorthand"); ok {
			return values(v.Elem(), path)
		}
		if v.Elem().Kind() != reflect.Struct {
			return []string{fmt.Sprintf("%s: %v", path, v.Elem())}
		}
		return append(values(v.Elem(), path), path)
	case reflect.Slice:
		for i := range v.Len() {
			items = append(items, values(v.Index(i), fmt.Sprintf("%s[%d]", path, i))...)
		}
		return items
	case reflect.Map:
		for _, key := range v.MapKeys() {
			items = append(items, values(v.MapIndex(key), path+"."+key.String())...)
		}
		return items
	case reflect.Struct:
		if _, ok := reflect.PointerTo(v.Type()).MethodByName("Shorthand"); ok {
			switch v.Field(0).Kind() {
			case reflect.String:
				items = append(items, fmt.Sprintf("%s: %v", path, v.Field(0)))
			case reflect.Slice:
				items = values(v.Field(0), path)
			}
		}
		for f, field := range v.Fields() {
			if tag := f.Tag.Get("yaml"); tag != "" {
				items = append(items, values(field, strings.TrimPrefix(path+"."+tag, "."))...)
			}
		}
		return items
	}
	return []string{fmt.Sprintf("%s: %v", path, v.Interface())}
}
