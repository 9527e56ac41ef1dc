package node

import (
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"quorumta/config"
	"quorumta/config/value"
	"quorumta/internal/runas"
)

// TestMissingDirectoriesAreCreated checks that the data directory is private and the socket directory is
// accessible.
func TestMissingDirectoriesAreCreated(t *testing.T) {
	t.Parallel()
	self, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	runAs, err := runas.LookupUser(self.Username)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	f := &config.File{DataDir: filepath.Join(dir, "lib", "data") + "/", Admin: value.Admin{Socket: filepath.Join(dir, "run", "admin.sock")}}
	if err := chownNodeFiles(f, runAs); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]fs.FileMode{"lib": 0o755, "lib/data": 0o700, "run": 0o755} {
		if info, err := os.Stat(filepath.Join(dir, name)); err != nil || info.Mode().Perm() != want {
			t.Errorf("Stat(%s) = %v, %v; want mode %o", name, info, err, want)
		}
	}
}

// TestPrivilegedPortsKeepBindCapability covers the web UI, API and metrics listeners.
func TestPrivilegedPortsKeepBindCapability(t *testing.T) {
	t.Parallel()
	for _, f := range []*config.File{{Web: value.Web{Listen: ":443"}}, {API: value.API{Listen: ":443"}}, {Admin: value.Admin{Metrics: ":80"}}} {
		if keep := requiredCapabilities(f, runas.User{}); !slices.Contains(keep, unix.CAP_NET_BIND_SERVICE) {
			t.Errorf("requiredCapabilities(%+v) = %v, want CAP_NET_BIND_SERVICE", f.Web, keep)
		}
	}
}
