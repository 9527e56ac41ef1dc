package route

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"quorumta/delivery/route/aliases"
)

// A newly added alias must not bounce before the file is reloaded.
func TestUnknownAddressIsDeferredWhileFilesChange(t *testing.T) {
	path := filepath.Join(t.TempDir(), "aliases")
	now := time.Now()
	write := func(text string) {
		t.Helper()
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(path, now, now); err != nil {
			t.Fatal(err)
		}
	}
	changing := false
	table, err := New(Options{
		Resolver: world(), Files: &aliases.Files{Now: func() time.Time { return now }}, TablesChangedSince: func(time.Time) bool { return changing },
		Routers: []Router{{Name: "aliases", Redirect: &Redirect{Files: []string{path}}, Flow: Flow{Last: true}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	expect := func(phase, want string) {
		t.Helper()
		d := table.Route(t.Context(), Request{Input: facts("new@corp.example")})
		if got := describe(d); got != want || d.Kind == Defer && !strings.Contains(d.Reply.Text, "being updated") {
			t.Errorf("%s: got %s %s, want %s", phase, got, d.Reply.Text, want)
		}
	}
	write("old: a@x.example\n")
	now = now.Add(time.Minute)
	expect("without an entry", "aliases fail 550 5.1.1")
	write("old: a@x.example\nnew: b@x.example\n")
	expect("a moment after it was added", "aliases defer 451 4.3.0")
	now = now.Add(2 * time.Second)
	expect("then", "nothing") // an expansion
	write("old: a@x.example\n")
	now = now.Add(2 * time.Second)
	expect("right after the file was read again", "aliases defer 451 4.3.0")
	now = now.Add(time.Second)
	expect("when it was taken out", "aliases fail 550 5.1.1")
	changing = true
	expect("while a table changes", "aliases defer 451 4.3.0")
}
