package config

import (
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"quorumta/config/strict"
	"quorumta/config/value"
)

// An unset tag is only prose, so a constant in it would reach neither the program nor the JSON Schema.
func TestUnsetTagsHoldNoConstants(t *testing.T) {
	constant := regexp.MustCompile(`unset:"(~[^~"]*~|-?\d[^"]*|true|false|required)"`)
	var check func(of reflect.Type)
	check = func(of reflect.Type) {
		switch of.Kind() {
		case reflect.Pointer, reflect.Slice, reflect.Map:
			check(of.Elem())
		case reflect.Struct:
			for field := range of.Fields() {
				if field.Tag.Get("yaml") == "" {
					continue
				}
				for _, m := range constant.FindAllStringSubmatch(string(field.Tag), -1) {
					if other := Schema().Find(strings.Trim(m[1], "~")); other == nil || len(other.Keys) > 0 {
						t.Errorf("%s.%s: replace %s with a default or required tag", of, field.Name, m[0])
					}
				}
				check(field.Type)
			}
		}
	}
	check(reflect.TypeFor[File]())
}

func TestExplicitZeroSelectsTheDefault(t *testing.T) {
	for _, keys := range []string{"", ", length: 0, max_age: 0s, hash: ''"} {
		f, err := Load(writeConfig(t, example+"srs: {domain: a.example, secret: s, separator: '+'"+keys+"}\n"), "")
		if err != nil {
			t.Fatal(err)
		}
		if s := strict.WithDefaults(*f.SRS); s.Length != 4 || s.MaxAge != value.Duration(21*24*time.Hour) || s.Hash != "sha256" || s.Separator != "+" {
			t.Errorf("%q: WithDefaults() = %+v", keys, s)
		}
		if s := f.SRS; s.Length != 0 || s.MaxAge != 0 || s.Hash != "" {
			t.Errorf("%q: loaded %+v, want the keys to stay unset", keys, s)
		}
	}
}

func TestViolationIsReportedOnce(t *testing.T) {
	for _, section := range []string{
		"srs: {secret: s}", "srs: {domain: a.example}", "certificates: [{name: partners}]", "priorities: [text]",
		"expect_mail: [{application: a}]", "dns: {zones: {a.example: {}}}", "known_sites: {providers: [{hosts: [a.example]}]}",
		"known_sites: {providers: [{name: a, hosts: [a.example], connections: -1}]}",
	} {
		if faults := loadFaults(t, merged(t, example, section)); len(faults) != 1 {
			t.Errorf("%s: want one error, got:\n%v", section, faults)
		}
	}
}
