package aliases

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestFileIsNotReadWhileItIsBeingWritten(t *testing.T) {
	path := filepath.Join(t.TempDir(), "aliases")
	files := &Files{Now: func() time.Time { return time.Now().Add(time.Minute) }} // every edit has settled
	hasBob := func() bool {
		t.Helper()
		_, _, found, err := files.Lookup(path, "bob")
		if err != nil {
			t.Fatal(err)
		}
		return found
	}
	if err := os.WriteFile(path, []byte("ann: a@corp.example\nbob: b@corp.example\n"), 0o600); err != nil || !hasBob() {
		t.Fatal("the complete file lacks the alias:", err)
	}
	job, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	_, err = job.WriteString("ann: a@corp.example\n")
	files.Revalidate(path)
	if !hasBob() || !files.ChangedSince(time.Now()) {
		t.Error("the half-written file has replaced the complete one, or unknown addresses would not be deferred")
	}
	if err := errors.Join(err, job.Close()); err != nil {
		t.Fatal(err)
	}
	for deadline := time.Now().Add(time.Minute); hasBob(); {
		if time.Now().After(deadline) {
			t.Fatal("the finished file is not loaded")
		}
	}
}
