package table

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestFallbackKeysFollowForms(t *testing.T) {
	for _, c := range []struct{ key, forms, want string }{
		{"Ann+x@A.corp.example", "address plain local @domain", "ann+x@a.corp.example ann@a.corp.example ann+x ann @a.corp.example"},
		{"ann@a.corp.example", "domain .parents parents local@ *", "a.corp.example .corp.example .example corp.example example ann@ *"},
		{"ann@a.corp.example", "plain", ""},
		{"a.corp.example.", "address domain parents", "a.corp.example corp.example example"},
		{"192.0.2.7", "address", "192.0.2.7 192.0.2 192.0 192"},
		{"2001:db8::7", "domain", "2001:db8::7 2001:db8 2001"},
		{"", "address domain *", "<> *"},
		{"ann@[192.0.2.7]", "domain parents", "[192.0.2.7]"},
	} {
		if got := strings.Join(slices.Collect(FallbackKeys(c.key, strings.Fields(c.forms))), " "); got != c.want {
			t.Errorf("FallbackKeys(%s, %s) = %s, want %s", c.key, c.forms, got, c.want)
		}
	}
}

func TestLaterFailsUntilFileExists(t *testing.T) {
	path := filepath.Join(t.TempDir(), "table")
	l, err := OpenLazy(path, Options{})
	if err != nil {
		t.Fatal(err)
	}
	if _, found, err := l.Lookup(Query{Key: "a"}); found || err == nil {
		t.Errorf("Lookup() without a file = %v, %v; want an error", found, err)
	}
	if err := os.WriteFile(path, []byte("a b\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if l.IsCurrent() {
		t.Error("Fresh() = true after the file appeared, want false")
	}
	if err := l.Poll(); err != nil {
		t.Fatal(err)
	}
	if a, found, err := l.Lookup(Query{Key: "a"}); !found || a.Text != "b" || err != nil {
		t.Errorf("Lookup() = %v, %v, %v; want b", a, found, err)
	}
}

func TestFindUsesOnlyConfiguredForms(t *testing.T) {
	path := filepath.Join(t.TempDir(), "table")
	if err := os.WriteFile(path, []byte("corp.example domain\n@post.example all\n.shop.example below\nann one\n* rest\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := Open(path, Options{FallbackForms: []string{"address", "@domain"}})
	if err != nil {
		t.Fatal(err)
	}
	for key, want := range map[string]string{"x@corp.example": "", "x@post.example": "all", "x@a.shop.example": "", "ann@far.example": ""} {
		if a, _, err := f.Lookup(Query{Key: key, Fallbacks: true}); err != nil || a.Text != want {
			t.Errorf("Lookup(%s) = %q, %v; want %q", key, a.Text, err, want)
		}
	}
}
