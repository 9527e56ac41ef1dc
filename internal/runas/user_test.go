package runas

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"quorumta/internal/testenv"
)

func TestDoSwitchesUserOnlyForItsFunction(t *testing.T) {
	testenv.RequireRoot(t, "it switches users")
	nobody, err := LookupUser("nobody")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	testenv.MakeAccessible(t, dir)
	secret, open := filepath.Join(dir, "secret"), filepath.Join(dir, "open")
	if err := os.Mkdir(secret, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(open, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(open, 0o777); err != nil {
		t.Fatal(err)
	}
	var all sync.WaitGroup
	for i := range 50 {
		name := string(rune('a'+i/26)) + string(rune('a'+i%26))
		all.Go(func() {
			if err := nobody.Do(func() error { return os.WriteFile(filepath.Join(open, name), nil, 0o600) }); err != nil {
				t.Error(err)
			}
			if err := nobody.Do(func() error { return os.WriteFile(filepath.Join(secret, name), nil, 0o600) }); !errors.Is(err, fs.ErrPermission) {
				t.Errorf("writing to root's directory as nobody = %v, want ErrPermission", err)
			}
		})
		all.Go(func() {
			if err := os.WriteFile(filepath.Join(secret, name+".own"), nil, 0o600); err != nil {
				t.Errorf("a concurrent write as root failed: %v", err)
			}
		})
	}
	all.Wait()
	files, _ := os.ReadDir(open)
	for _, f := range files {
		info, err := f.Info()
		if err != nil || int(info.Sys().(*syscall.Stat_t).Uid) != nobody.UID() {
			t.Errorf("%s: stat = %v, %v, want owner nobody", f.Name(), info.Sys(), err)
		}
	}
	if len(files) != 50 {
		t.Errorf("got %d files, want 50", len(files))
	}
}

func TestLookup(t *testing.T) {
	for name, want := range map[string]string{
		"nobody-of-that-name": `user "nobody-of-that-name" does not`, "root:no-such-group": `group "no-such-group" does not`,
	} {
		if _, err := LookupUser(name); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Lookup(%s) = %v, want an error containing %q", name, err, want)
		}
	}
	if o, err := LookupUser(""); err != nil || !o.IsCurrent() || o.Credential() == nil != !canSwitchUser() {
		t.Errorf("Lookup of the empty name = %+v, %v, want the current user", o, err)
	}
}
