package table

import (
	"os"
	"runtime"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"quorumta/internal/memo"
)

func TestCopiesShareOneParseButKeepTheirPathsAndOptions(t *testing.T) {
	const text = "corp.example OK\n\"invalid\n"
	store := &memo.Store{}
	plain, wide := open(t, text, Options{Memo: store}), open(t, text, Options{Subdomains: true, Memo: store})
	if plain.current.Load().parsed != wide.current.Load().parsed {
		t.Error("the same content was parsed twice")
	}
	if a, b := lookupText(t, plain, "a.corp.example", true), lookupText(t, wide, "a.corp.example", true); a != "-" || b != "OK" {
		t.Errorf("a subdomain gives %q, and %q with Subdomains; want - and OK", a, b)
	}
	scans := 0
	for _, f := range []*File{plain, open(t, text, Options{Memo: store})} {
		if skipped := f.Skipped(); len(skipped) != 1 || skipped[0].File != f.Path() {
			t.Errorf("%s skips %v", f.Path(), skipped)
		}
		for path := range Derive(f, &scans, func(Table) int { scans++; return 0 }) {
			if path != f.Path() {
				t.Errorf("Derive() yields %s for %s", path, f.Path())
			}
		}
	}
	if scans != 1 {
		t.Errorf("the same content was examined %d times", scans)
	}
}

func TestEditThatKeepsSizeAndTimeIsNoticed(t *testing.T) {
	dir := t.TempDir()
	store := &memo.Store{}
	var previous *File
	for _, value := range []string{"first", "other"} {
		path := write(t, dir, "table", "key "+value+"\n")
		if err := os.Chtimes(path, time.Time{}, time.Unix(1, 0)); err != nil {
			t.Fatal(err)
		}
		f, err := Open(path, Options{Memo: store})
		if err != nil || lookupText(t, f, "key", false) != value || !IsUnchanged(f) {
			t.Fatalf("the table with the value %s is outdated, or has the error %v", value, err)
		}
		if previous != nil && IsUnchanged(previous) {
			t.Error("the previous version counts as unchanged")
		}
		previous = f
	}
}

func TestUnusedTableIsReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &memo.Store{}
		defer runtime.KeepAlive(store)
		parsed := weak.Make(open(t, "released.example OK\n", Options{Memo: store}).current.Load().parsed)
		time.Sleep(time.Minute)
		runtime.GC()
		if parsed.Value() != nil {
			t.Error("the table is still in memory")
		}
	})
}
