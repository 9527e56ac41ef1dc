package aliases

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"quorumta/internal/memo"
)

// writeOld writes a file with a constant modification time.
func writeOld(t *testing.T, path, text string) {
	t.Helper()
	if err := errors.Join(os.WriteFile(path, []byte(text), 0o600), os.Chtimes(path, time.Time{}, time.Unix(1, 0))); err != nil {
		t.Fatal(err)
	}
}

func TestCopiesShareOneParseAndReportTheirOwnProblems(t *testing.T) {
	store := &memo.Store{}
	tables := map[*Table]bool{}
	for range 2 {
		path, told := filepath.Join(t.TempDir(), "aliases"), ""
		writeOld(t, path, "info: anna\ninvalid\n")
		table, err := (&Files{Now: time.Now, Memo: store, OnErrors: func(path string, _ []LineProblem) { told = path }}).Table(path)
		if err != nil || told != path {
			t.Fatalf("loading %s reports problems in %q, and the error %v", path, told, err)
		}
		tables[table] = true
	}
	if len(tables) != 1 {
		t.Error("the same content was parsed twice")
	}
}

func TestRevalidateNoticesEditThatKeepsSizeAndTime(t *testing.T) {
	path := filepath.Join(t.TempDir(), "aliases")
	files := &Files{Now: time.Now, Memo: &memo.Store{}}
	for _, user := range []string{"anna", "bert"} {
		writeOld(t, path, "info: "+user+"\n")
		files.Revalidate(path)
		if _, load, _ := files.refresh(fileKey{path: path}); load != nil {
			<-load.done
		}
		if _, e, _, err := files.Lookup(path, "info"); err != nil || strings.TrimSpace(e.Items) != user {
			t.Errorf("Lookup() = %q, %v; want %s", e.Items, err, user)
		}
	}
}

// An edit takes effect with the reload that follows it. Without a reload, it has to settle first.
func TestRevalidateLoadsAnEditThatHasNotSettled(t *testing.T) {
	path := filepath.Join(t.TempDir(), "aliases")
	edited := time.Now()
	files := &Files{Now: func() time.Time { return edited }, Memo: &memo.Store{}}
	expect := func(want string) {
		t.Helper()
		if _, load, _ := files.refresh(fileKey{path: path}); load != nil {
			<-load.done
		}
		if _, e, _, err := files.Lookup(path, "info"); err != nil || strings.TrimSpace(e.Items) != want {
			t.Errorf("Lookup() = %q, %v; want %s", e.Items, err, want)
		}
	}
	writeOld(t, path, "info: anna\n")
	expect("anna")
	writeOld(t, path, "info: bertram\n")
	if err := os.Chtimes(path, edited, edited); err != nil {
		t.Fatal(err)
	}
	expect("anna")
	files.Revalidate(path)
	expect("bertram")
}
