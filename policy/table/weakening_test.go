package table

import (
	"os"
	"path/filepath"
	"testing"
)

func TestWeakeningLine(t *testing.T) {
	revision := func(text string) Revision {
		path := filepath.Join(t.TempDir(), "table")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		f, err := Open(path, Options{Form: Nets})
		if err != nil {
			t.Fatal(err)
		}
		return Revision{Text: []byte(text), Skipped: f.Skipped()}
	}
	const (
		block  = "10.1.2.3 REJECT\n"
		permit = "10.1.0.0/16 OK\n"
		other  = "10.9.0.0/16 OK\n"
		bad    = "10.1.2.3/8 REJECT\n"
	)
	for name, x := range map[string]struct {
		previous, next string
		want           int
	}{
		"a mistyped entry":                     {block + permit, bad + permit, 1},
		"a mistyped entry, and a new one":      {other + "# scanner\n" + block + permit, other + "10.7.7.7 REJECT\n# scanner\n" + bad + permit, 4},
		"a new exception to a new permission":  {other, other + bad + permit, 2},
		"an added invalid line":                {permit, bad + permit, 0},
		"an invalid line among new rejections": {block + permit, block + "10.7.7.7 REJECT\n" + bad + permit, 0},
		"an invalid line among permissions":    {other, other + "10.1.2.3/8 OK\n" + permit, 0},
		"an entry removed elsewhere":           {block + permit + other, permit + other + bad, 0},
		"an old invalid line":                  {bad + other, bad + other + permit, 0},
		"an invalid line that stays invalid":   {bad + permit, "10.1.2.3/9 REJECT\n" + permit, 0},
	} {
		if got := WeakeningLine(revision(x.previous), revision(x.next)); got != x.want {
			t.Errorf("%s: WeakeningLine() = %d, want %d", name, got, x.want)
		}
	}
}
