package config

import (
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"quorumta/config/strict"
)

// documented is a row of the key table.
type documented struct{ kind, value, description string }

// documentedKeys returns the key table by path, and fails the test if a key is listed twice.
func documentedKeys(t *testing.T) map[string]documented {
	t.Helper()
	rows := map[string]documented{}
	for _, k := range Schema().Keys() {
		if _, duplicate := rows[k.Path]; duplicate {
			t.Errorf("%s has two rows", k.Path)
		}
		rows[k.Path] = documented{k.Type, k.Default, k.Description}
	}
	return rows
}

// TestConditionVariablesMatchDocumentation checks that each condition can use exactly the variable groups that
// its row lists.
func TestConditionVariablesMatchDocumentation(t *testing.T) {
	groups := map[string]string{
		"client": `client.helo == ""`, "sender": `sender.address == ""`, "rcpt": `rcpt.domain == ""`, "message": `message.size == 0`,
		"header": `"x" in header`, "from": `from.domain == ""`, "address": `address.domain == ""`, "site": `site.key == ""`, "router": `router == ""`,
		"report": `report == ""`, "error": `error == ""`, "reply": `reply.code == 0`,
	}
	all := strings.Join(slices.Collect(maps.Values(groups)), " || ")
	unknown := regexp.MustCompile(`(?:unknown name (\w+)|(\w+)(?:\.\w+)? is not available here)`)
	named := regexp.MustCompile("`(\\w+)[.\\w]*`")
	rows := documentedKeys(t)
	for path, row := range rows {
		if row.kind != "condition" {
			continue
		}
		if _, other, same := strings.Cut(row.description, "the same variables as `"); same {
			row = rows[strings.Trim(other, "`")]
		}
		_, list, ok := strings.Cut(row.description, "Variables: ")
		if !ok {
			t.Errorf("%s: the row does not list the condition's variables", path)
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
		for _, f := range loadFaults(t, merged(t, example, configWithOnly(path, all))) {
			for _, m := range unknown.FindAllStringSubmatch(f.Message, -1) {
				delete(got, m[1]+m[2])
			}
		}
		if !maps.Equal(got, want) {
			t.Errorf("%s can use %v, but its row lists %v", path, slices.Sorted(maps.Keys(got)), slices.Sorted(maps.Keys(want)))
		}
	}
}

// configWithOnly returns a configuration that sets only the key at path, with one entry in each enclosing
// list.
func configWithOnly(path, text string) string {
	var value any = text
	parts := strings.Split(path, ".")
	for _, part := range slices.Backward(parts) {
		name, list := strings.CutSuffix(part, "[]")
		if list {
			value = []any{value}
		}
		value = map[string]any{name: value}
	}
	out, _ := yaml.Marshal(value) // cannot fail for maps and strings
	return string(out)
}

// merged overlays the sections of more on file. Mappings and transports are merged by name.
func merged(t *testing.T, file, more string) string {
	t.Helper()
	var a, b map[string]any
	if err := errors.Join(yaml.Unmarshal([]byte(file), &a), yaml.Unmarshal([]byte(more), &b)); err != nil {
		t.Fatalf("cannot parse %s\n%v", more, err)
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

// loadFaults returns the errors from loading text.
func loadFaults(t *testing.T, text string) strict.ConfigErrors {
	t.Helper()
	var found strict.ConfigErrors
	if _, err := Load(writeConfig(t, text), ""); err != nil && !errors.As(err, &found) {
		t.Fatal(err)
	}
	return found
}
