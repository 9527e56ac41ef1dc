package fileutil

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"
)

var epoch = time.Unix(1_000_000, 0)

func write(t *testing.T, path, text string, modified time.Time) Stamp {
	t.Helper()
	err := errors.Join(os.WriteFile(path, []byte(text), 0o600), os.Chtimes(path, modified, modified))
	s, statErr := ReadStamp(path)
	if err = errors.Join(err, statErr); err != nil {
		t.Fatal(err)
	}
	return s
}

func TestStampChangesWithTimeSizeOrInode(t *testing.T) {
	path := filepath.Join(t.TempDir(), "table")
	first := write(t, path, "one", epoch)
	if again, err := ReadStamp(path); again != first {
		t.Errorf("Stat() of an unchanged file = %v, %v, want %v", again, err, first)
	}
	for change, s := range map[string]Stamp{
		"time":  write(t, path, "two", epoch.Add(time.Second)),
		"size":  write(t, path, "three", epoch),
		"inode": write(t, path+".new", "two", epoch),
	} {
		if s == first {
			t.Errorf("the stamp is still %v after a change of %s", s, change)
		}
	}
}

func TestModifiedWithinIgnoresTheFuture(t *testing.T) {
	s := write(t, filepath.Join(t.TempDir(), "table"), "", epoch)
	for age, want := range map[time.Duration]bool{-time.Hour: false, 0: true, time.Second: false} {
		if got := s.ModifiedWithin(time.Second, epoch.Add(age)); got != want {
			t.Errorf("ModifiedWithin(1s) at age %v = %v, want %v", age, got, want)
		}
	}
}
