package table

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"quorumta/internal/memo"
)

func TestTableIsNotReadWhileItIsBeingWritten(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "access")
	if err := os.WriteFile(path, []byte("a.example OK\nb.example OK\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := Open(path, Options{})
	folder, secondErr := OpenDir(dir)
	job, thirdErr := os.Create(path)
	if err := errors.Join(err, secondErr, thirdErr); err != nil {
		t.Fatal(err)
	}
	defer folder.Close()
	if _, _, err := folder.Lookup(Query{Key: "access"}); err == nil {
		t.Error("a directory table returns the first line before it has been written")
	}
	expectSize := func(want int, err error) {
		t.Helper()
		for range 5 {
			err = errors.Join(err, f.Poll())
		}
		if err != nil || f.Size() != want {
			t.Fatalf("the table has %d entries (%v), want %d", f.Size(), err, want)
		}
	}
	_, err = job.WriteString("a.example OK\n")
	expectSize(2, err)
	if _, err := Open(path, Options{}); !errors.Is(err, memo.ErrChanging) {
		t.Errorf("Open() = %v, want ErrChanging", err)
	}
	expectSize(1, job.Close())
}
