package aliases

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestLookupUsesOldTableDuringReload(t *testing.T) {
	path := filepath.Join(t.TempDir(), "aliases")
	write := func(text string) {
		t.Helper()
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("info: anna\n")
	synctest.Test(t, func(t *testing.T) {
		reading, done := make(chan struct{}), make(chan struct{})
		files := &Files{Now: time.Now, OnErrors: func(string, []LineProblem) { // keeps the reload from finishing
			close(reading)
			<-done
		}}
		query := func() string {
			t.Helper()
			start := time.Now()
			_, e, _, err := files.Lookup(path, "info")
			if elapsed := time.Since(start); err != nil || elapsed > time.Second {
				t.Errorf("Lookup() took %v with error %v, want at most 1s and none", elapsed, err)
			}
			return strings.TrimSpace(e.Items)
		}
		if got := query(); got != "anna" {
			t.Errorf("first lookup = %q, want anna", got)
		}
		write("info: bernhard\nnothing-more\n")
		for range 3 {
			if got := query(); got != "anna" {
				t.Errorf("lookup during the reload = %q, want anna", got)
			}
		}
		<-reading
		close(done)
		synctest.Wait()
		if got := query(); got != "bernhard" {
			t.Errorf("lookup after the reload = %q, want bernhard", got)
		}
	})
}

func TestAheadPreloadsFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "aliases")
	if err := os.WriteFile(path, []byte("info: anna\nnothing-more\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		read := 0
		files := &Files{Now: time.Now, OnErrors: func(string, []LineProblem) { read++ }}
		files.Preload(path)
		synctest.Wait()
		if read != 1 {
			t.Errorf("Preload() read the file %d times, want 1", read)
		}
		if _, _, ok, err := files.Lookup(path, "info"); !ok || err != nil || read != 1 {
			t.Errorf("Lookup() = %v, %v after %d reads, want the entry and 1 read", ok, err, read)
		}
		files.Preload(path + ".none") // the error is left for Lookup to report
	})
}
