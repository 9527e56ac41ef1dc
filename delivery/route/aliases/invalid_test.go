package aliases

import (
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestInvalidLinesAreSkippedUnlessMostAreInvalid(t *testing.T) {
	c := &clock{time.Now()}
	f, dir := files(t, c, map[string]string{
		"aliases": "a:\u00a0b\nodd\n\u00a0\u00a0c@x.example\ninfo\u00a0d\n",
		"list":    "a@x.example\n\nb@\nc@x.example\n",
		"page":    "<!DOCTYPE html>\n<p>a: b</p>\na: b\n",
		"junk":    "a: b\n" + strings.Repeat("junk\n", 11),
	})
	var reported []string
	f.OnErrors = func(path string, errs []LineProblem) {
		for _, problem := range errs {
			reported = append(reported, filepath.Base(path)+":"+problem.String())
		}
	}
	for key, want := range map[string]string{"a": "b", "info": "d"} {
		if _, e, ok, err := f.Lookup(filepath.Join(dir, "aliases"), key); !ok || err != nil || strings.TrimSpace(e.Items) != want {
			t.Errorf("Lookup(%s) = %q, %v, want %q", key, e.Items, err, want)
		}
	}
	if items, err := f.Include([]Item{{Kind: Include, Text: filepath.Join(dir, "list")}}); err != nil || show(items) != "a@x.example; c@x.example" {
		t.Errorf("Include() = %s, %v, want the two valid addresses", show(items), err)
	}
	if got := strings.Join(reported, "\n"); !strings.Contains(got, `list:3: "b@": not a mail address`) {
		t.Errorf("want an error for line 3 of the list, got:\n%s", got)
	}
	for name, want := range map[string]string{
		"page": "a web page", "junk": `junk:2: "junk": expected an entry of the form name: targets (11 invalid lines, 1 valid)`,
	} {
		if _, _, _, err := f.Lookup(filepath.Join(dir, name), "a"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", name, err, want)
		}
	}
}

func TestErrorsNameCommentsAndSemicolons(t *testing.T) {
	for list, want := range map[string]string{
		"ann@x.example # on leave":         "line of its own",
		"ann #sales; until May":            "line of its own",
		"ann@x.example#sales":              "line of its own",
		"ann@x.example # ann's (old":       "line of its own",
		"ann@x.example;ben@x.example":      "commas, not semicolons",
		"ann@x.example; ben@x.example # x": "commas, not semicolons",
		"ann; ben":                         "commas, not semicolons",
		`"a; #b"@`:                         "not a mail address",
		":include:list # staff":            "absolute path",
	} {
		if _, err := Parse(list); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Parse(%q) = %v, want an error with %q", list, err, want)
		}
	}
}
