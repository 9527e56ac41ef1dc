package policy

import (
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// documented returns the code spans in the first column of the tables in a section of the manual.
func documented(t *testing.T, title string) []string {
	t.Helper()
	text, err := os.ReadFile("../docs/reference.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, found := strings.Cut(string(text), "\n### "+title+"\n")
	if !found {
		t.Fatalf("the manual has no section %s", title)
	}
	section = regexp.MustCompile(`\n###? `).Split(section, 2)[0]
	var codes []string
	for _, row := range regexp.MustCompile("(?m)^\\| (`.+?`) \\| ").FindAllStringSubmatch(section, -1) {
		for _, code := range regexp.MustCompile("`([^`]+)`").FindAllStringSubmatch(row[1], -1) {
			codes = append(codes, code[1])
		}
	}
	return codes
}

// checkDocumented compares the existing names with the documented ones.
func checkDocumented(t *testing.T, defined, documented []string) {
	t.Helper()
	for _, name := range defined {
		if !slices.Contains(documented, name) {
			t.Errorf("%s is not documented", name)
		}
	}
	for _, name := range documented {
		if !slices.Contains(defined, name) {
			t.Errorf("%s is documented, but does not exist", name)
		}
	}
}

func TestVariablesAreDocumented(t *testing.T) {
	e, err := New(Names{
		Nets: map[string][]netip.Prefix{"NAME": nil}, Lists: map[string][]string{"NAME": nil},
		Lookups: []string{"NAME"}, Environment: map[string]string{"NAME": ""},
		Filters: []string{"NAME"}, Rates: []string{"NAME"},
	})
	if err != nil {
		t.Fatal(err)
	}
	documented := slices.DeleteFunc(documented(t, "Variables"), func(code string) bool { return strings.ContainsAny(code, "( ") }) // examples
	for i, name := range documented {
		documented[i], _, _ = strings.Cut(strings.Replace(name, "vars.NAME", "vars", 1), "[")
	}
	checkDocumented(t, slices.Concat(e.conditions.names, e.messages.names, e.reports.names, e.sites.names, e.addresses.names), documented)
}

func TestFunctionsAreDocumented(t *testing.T) {
	e, err := NewEnv(nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	var defined []string
	for name := range e.conditions.env.Functions() {
		if regexp.MustCompile(`^[a-z]`).MatchString(name) && name != "in" { // the others are operators
			defined = append(defined, name[strings.LastIndex(name, ".")+1:])
		}
	}
	for _, macro := range e.conditions.env.Macros() {
		defined = append(defined, macro.Function())
	}
	documented := documented(t, "Functions")
	for i, code := range documented {
		name, _, _ := strings.Cut(code, "(")
		documented[i] = name[strings.LastIndex(name, ".")+1:]
	}
	checkDocumented(t, defined, documented)
}
