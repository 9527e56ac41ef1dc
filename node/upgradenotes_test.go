package node

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/cluster/control"
	"quorumta/cluster/identity"
	"quorumta/internal/formatversion"
)

func TestUpgradeNotesEndWithTheUpgrade(t *testing.T) {
	const settings = `node: n1
hostname: mx1.corp.example
postmaster: ops@corp.example
data: data
cluster: {members: {n1: "127.0.0.1:7900"}, tls: {ca: x, cert: x, key: x}}
routers: [{name: out, mx: {}}]
`
	// Version 0 stands for a node that has never run.
	for version, want := range map[int]bool{0: false, formatversion.SafeDefaults - 1: true, formatversion.SafeDefaults: false} {
		dir := t.TempDir()
		files := map[string][]byte{"quorumta.yaml": []byte(settings), "x": nil}
		if version > 0 {
			storeFormatVersion(t, filepath.Join(dir, "data"), version)
		}
		for name, content := range files {
			if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if notes := UpgradeNotes(filepath.Join(dir, "quorumta.yaml"), ""); (len(notes) > 0) != want {
			t.Errorf("format version %d: got %q", version, notes)
		}
	}
}

// storeFormatVersion creates a data directory whose cluster has the given format version.
func storeFormatVersion(t *testing.T, dir string, version int) {
	t.Helper()
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	id, err := identity.Open(identity.Options{FS: vfs.Default, Dir: dir, Name: "n1", Cluster: "c", Incarnation: identity.NewIncarnation()})
	if err == nil {
		err = id.SaveMap(control.Map{FormatVersion: version, Members: []control.Member{{Name: "n1"}}}.Encode())
	}
	if err != nil {
		t.Fatal(err)
	}
}
