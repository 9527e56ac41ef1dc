package fileutil

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// startWriter truncates the file at path, writes a line, and leaves the file open.
func startWriter(t *testing.T, path string) *os.File {
	t.Helper()
	f, err := os.Create(path)
	if err == nil {
		_, err = f.WriteString("first line\n")
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })
	return f
}

func TestOpenFileIsIncompleteUntilItIsClosed(t *testing.T) {
	path := filepath.Join(t.TempDir(), "table")
	writer := startWriter(t, path)
	if _, err := AwaitComplete(path, 0); !IsBeingWritten(path) || !errors.Is(err, ErrBeingWritten) {
		t.Errorf("IsBeingWritten() = %t and AwaitComplete() = %v for an open file", IsBeingWritten(path), err)
	}
	time.AfterFunc(2*awaitInterval, func() {
		_, _ = writer.WriteString("second line\n")
		_ = writer.Close()
	})
	if stamp, err := AwaitComplete(path, time.Minute); err != nil || stamp.Size != 23 || IsBeingWritten(path) {
		t.Errorf("AwaitComplete() = %+v, %v, want the stamp of both lines", stamp, err)
	}
}

func TestFileThatIsNeverClosedBecomesComplete(t *testing.T) {
	path := filepath.Join(t.TempDir(), "table")
	startWriter(t, path)
	if err := os.Chtimes(path, time.Time{}, time.Now().Add(-maxWritePause-time.Second)); err != nil {
		t.Fatal(err)
	}
	if IsBeingWritten(path) {
		t.Error("a file that has rested for longer than maxWritePause is still being written")
	}
}

// A process that gets no lease learns the same from inotify.
func TestWatcherFollowsWriters(t *testing.T) {
	path := filepath.Join(t.TempDir(), "table")
	w := newWriteWatcher()
	expect := func(step string, err error, want writeState) {
		t.Helper()
		if got := w.stateOf(path); err != nil || got != want {
			t.Fatalf("%s: state %d (%v), want %d", step, got, err, want)
		}
	}
	expect("before any event", os.WriteFile(path, nil, 0o600), writeStateUnknown)
	writer := startWriter(t, path)
	expect("while it is open", nil, writeStateOpen)
	expect("after the close", writer.Close(), writeStateClosed)
	writer = startWriter(t, path)
	expect("after a replacement", errors.Join(ReplaceAtomically(path, nil), writer.Close()), writeStateUnknown)
	expect("after a quick job", os.WriteFile(path, []byte("line\n"), 0o600), writeStateClosed)
	if len(w.states) != 1 {
		t.Errorf("the watcher has the states %v, want only that of the present file", w.states)
	}
}

func TestOpenSQLiteDatabaseIsCompleteOnceItRests(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "aliases.db"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteString(sqliteHeader + "pages"); err != nil {
		t.Fatal(err)
	}
	stamp, err := AwaitComplete(f.Name(), time.Minute)
	if err != nil || stamp.ModifiedWithin(quietPeriod, time.Now()) {
		t.Errorf("AwaitComplete() = %+v, %v; want the stamp of a file that has rested", stamp, err)
	}
}
