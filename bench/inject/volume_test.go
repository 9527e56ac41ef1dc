package inject

import (
	"os"
	"path/filepath"
	"testing"

	"quorumta/internal/testenv"
)

// A volume holds its limit, and reports it if the kernel does not.
func TestLimitIsVerified(t *testing.T) {
	testenv.SkipIfShort(t, "mounts a file system")
	if err := VolumesAvailable(); err != nil {
		t.Skip(err)
	}
	dir := filepath.Join(t.TempDir(), "disk")
	v, err := MountVolume(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := v.Close(); err != nil {
			t.Error(err)
		}
	}()
	f, err := os.OpenFile(filepath.Join(dir, "file"), os.O_CREATE|os.O_WRONLY|os.O_SYNC, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	write := func(claimed, enforced int) error {
		if err := v.Limit(claimed); err != nil {
			t.Fatal(err)
		}
		if err := v.setThrottle(enforced); err != nil {
			t.Fatal(err)
		}
		for range 50 {
			if _, err := f.Write(make([]byte, 4096)); err != nil {
				t.Fatal(err)
			}
		}
		return v.RemoveLimit()
	}
	if err := write(100, 100); err != nil {
		t.Errorf("with a working throttle: %v", err)
	}
	if write(1, 0) == nil {
		t.Error("a limit that was not enforced went unnoticed")
	}
}
