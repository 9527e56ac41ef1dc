package errutil

import (
	"errors"
	"io/fs"
	"testing"
)

func TestWithKeepsTextAndMatchesBoth(t *testing.T) {
	cause := &fs.PathError{Op: "open", Path: "100%d", Err: fs.ErrNotExist}
	mark := &fs.PathError{Op: "read", Path: "other", Err: fs.ErrClosed}
	err := Mark(cause, mark)
	if err.Error() != cause.Error() {
		t.Errorf("With() = %q, want %q", err, cause)
	}
	if !errors.Is(err, fs.ErrNotExist) || !errors.Is(err, fs.ErrClosed) {
		t.Error("With() does not match both the cause and the mark")
	}
	if first, _ := errors.AsType[*fs.PathError](err); first != cause {
		t.Errorf("errors.AsType() = %v, want the cause", first)
	}
}
