package keys

import (
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// A key is valid while its line is in the file, regardless of errors in other lines.
func TestKeyFileIsReloaded(t *testing.T) {
	path := filepath.Join(t.TempDir(), "keys")
	first, line, err := Generate("shop", "lena\n2026")
	if err != nil || strings.Count(line, "\n") != 0 || strings.Contains(line, first) {
		t.Fatalf("New() = %q, %v, want a single line without the key", line, err)
	}
	changed := time.Now()
	write := func(text string) {
		t.Helper()
		changed = changed.Add(time.Second)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(path, changed, changed); err != nil {
			t.Fatal(err)
		}
	}
	write("# keys\r\n\r\n" + line + "\r\n")
	f, err := Open(path, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	has := func(key, want string) {
		t.Helper()
		f.checkedAt = time.Time{}
		if got := f.Application(key); got != want {
			t.Errorf("Application() = %q, want %q", got, want)
		}
	}
	has(first, "shop")
	second, next, _ := Generate("crm", "")
	has(second, "")
	write(line + "\n" + next)
	f.checkedAt = time.Time{}
	if all := slices.Sorted(maps.Keys(f.Count())); !slices.Equal(all, []string{"crm", "shop"}) { // before any key is looked up
		t.Errorf("Applications() = %q, want crm and shop", all)
	}
	has(second, "crm")
	write("shop nonsense\n" + next + "\nunfinished")
	has(first, "")
	has(second, "crm")
	write(line + "\n" + next)
	has(first, "shop")
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	has(first, "shop") // the file may be about to be replaced
	has(first, "")
	write(line)
	has(first, "shop")
	has(second, "")
	has("", "")
	has("qk1.", "")
}

func TestParseReportsInvalidLines(t *testing.T) {
	for text, want := range map[string]string{
		"\nshop":                "line 2: the key hash is missing",
		"Shop sha256:00":        "line 1: an application name",
		"shop sha256:00":        "line 1: invalid key hash",
		"shop qk1.a_real_key":   "line 1: invalid key hash",
		"Shop x\n\nshop":        "line 3: the key hash is missing", // after the error for line 1
		"# nobody\n  # at all ": "",
	} {
		_, err := Parse([]byte(text))
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("Parse(%q) = %v, want %q", text, err, want)
		}
		if err != nil && strings.Contains(err.Error(), "a_real_key") {
			t.Errorf("the error reveals a key: %v", err)
		}
	}
}
