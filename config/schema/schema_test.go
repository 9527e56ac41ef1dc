package schema

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"quorumta/config/strict"
)

type testEntry struct {
	Tries int    `yaml:"tries" default:"3" doc:"Attempts"`
	Token string `yaml:"token" doc:"Free text"`
	Key   string `yaml:"key" legacy:"pem" path:"file secret" doc:"Key for ~token~"`
	If    string `yaml:"if" type:"condition" preview:"evaluated" doc:"Selects mail"`
}

type testConfig struct {
	Name    string      `yaml:"name" scope:"node" choices:"a b" doc:"Name"`
	Entries []testEntry `yaml:"entries" apply:"reload" doc:"Entries"`
}

// Everything about a key follows from its declaration, also within a list.
func TestDeclarationSuffices(t *testing.T) {
	s := New[testConfig]()
	var got []string
	for _, k := range s.Keys() {
		got = append(got, fmt.Sprintf("%s|%s|%s|%s|%s|%s", k.Path, k.Type, k.Default, k.Display, k.Preview, k.ApplyTime))
	}
	want := []string{
		"name|`a`, `b`|none|shown|local|", "entries[]|list|none|section|unevaluated|reload", "entries[].tries|number|`3`|shown|unevaluated|reload",
		"entries[].token|string|none|hidden|unevaluated|reload", "entries[].key|path|none|shown|unevaluated|reload",
		"entries[].if|condition|none|expression|evaluated|reload",
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("keys:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	if !s.IsNodeSpecific("name") || s.IsNodeSpecific("entries") || s.Form("entries[7].if") != strict.Expression {
		t.Error("the scope or the form does not follow the declaration")
	}
	var doc yaml.Node
	if err := yaml.Unmarshal([]byte("entries: [{pem: a.key}, {tries: 0, key: /b.key}]"), &doc); err != nil {
		t.Fatal(err)
	}
	var c testConfig
	d := strict.Decoder{Positions: map[string]strict.Position{}, StandardName: s.StandardName}
	d.Decode(doc.Content[0], reflect.ValueOf(&c).Elem(), "")
	ResolvePaths(&c, "/etc")
	if want := []testEntry{{Tries: 3, Key: "/etc/a.key"}, {Key: "/b.key"}}; len(d.Errors) > 0 || !reflect.DeepEqual(c.Entries, want) {
		t.Errorf("decoded %+v (%v), want %+v", c.Entries, d.Errors, want)
	}
}

func TestInvalidDeclarationPanics(t *testing.T) {
	for want, declare := range map[string]func() *Schema{
		"doc tag is missing": New[struct {
			A string `yaml:"a"`
		}],
		"the show tag": New[struct {
			A string `yaml:"a" show:"yes" doc:"A"`
		}],
		"unexpected word secrets": New[struct {
			A string `yaml:"a" path:"file secrets" doc:"A"`
		}],
		"out of range": New[struct {
			A int `yaml:"a" default:"1" min:"2" doc:"A"`
		}],
		"not one of the choices": New[struct {
			A string `yaml:"a" choices:"a b" default:"c" doc:"A"`
		}],
		"needs a number": New[struct {
			A string `yaml:"a" max:"2" doc:"A"`
		}],
		"a required key cannot": New[struct {
			A int `yaml:"a" required:"true" default:"1" doc:"A"`
		}],
		"only a top-level key": New[struct {
			A testConfig `yaml:"a"`
		}],
	} {
		t.Run(want, func(t *testing.T) {
			defer func() {
				if got := fmt.Sprint(recover()); !strings.Contains(got, want) {
					t.Errorf("panic: %s", got)
				}
			}()
			declare()
		})
	}
}
