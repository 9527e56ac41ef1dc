package e2e

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"

	"quorumta/bench/harness"
	"quorumta/internal/testenv"
)

// Root runs recover and cluster restore, but the files must belong to the node's user, whether the
// configuration or systemd names that user.
func TestDataRestoredByRootBelongsToNodeUser(t *testing.T) {
	t.Parallel()
	testenv.RequireRoot(t, "to become others")
	user := testenv.RequireUser(t, "base-passwd", "daemon")
	testenv.RequireAccessible(t, filepath.Dir(binary))
	keyed := func(_ string, config []byte) []byte { return append([]byte("user: "+user.Username+"\n"), config...) }
	old := startPreparedCluster(t, harness.ClusterOptions{Nodes: 1, Smarthost: "127.0.0.1:1", Edit: keyed},
		func(t *testing.T, dir string) { testenv.MakeAccessible(t, dir) })
	if err := testSubmit(old.Nodes[0].SMTP, "a@b.example", "c@d.example", "Subject: letter\r\n\r\nx\r\n"); err != nil {
		t.Fatal(err)
	}
	backup := filepath.Join(t.TempDir(), "backup")
	must(t, "cluster", "backup", backup, "--config", old.Nodes[0].Config)
	old.Nodes[0].Kill()
	must(t, "recover", "--config", old.Nodes[0].Config, "--i-know-what-may-be-lost")
	checkDataOwner(t, old.Nodes[0], user.Uid)
	startWithRestoredMessage(t, old.Nodes[0])

	for name, edit := range map[string]func(string, []byte) []byte{"by the key user": keyed, "by systemd": nil} {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "cluster")
			c, err := newCluster(t, harness.ClusterOptions{Binary: binary, Dir: dir, Nodes: 1, Smarthost: "127.0.0.1:1", Edit: edit})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(c.Close)
			testenv.MakeAccessible(t, dir)
			if edit == nil {
				if out, err := exec.Command("chown", "-R", user.Username+":", dir).CombinedOutput(); err != nil {
					t.Fatalf("chown failed: %v: %s", err, out)
				}
			}
			must(t, "cluster", "restore", backup, "--config", c.Nodes[0].Config)
			checkDataOwner(t, c.Nodes[0], user.Uid)
			if edit != nil {
				startWithRestoredMessage(t, c.Nodes[0])
			}
		})
	}
}

// checkDataOwner verifies that uid owns all of a node's data.
func checkDataOwner(t *testing.T, n *harness.Node, uid string) {
	t.Helper()
	seen := 0
	err := filepath.WalkDir(filepath.Join(filepath.Dir(n.Config), "data"), func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := os.Lstat(path)
		if err != nil {
			return err
		}
		if has := strconv.Itoa(int(info.Sys().(*syscall.Stat_t).Uid)); has != uid {
			t.Errorf("%s is owned by user %s, want the node's user", path, has)
		}
		seen++
		return nil
	})
	if err != nil || seen < 5 {
		t.Errorf("walked %d files (error %v), want at least 5", seen, err)
	}
}

// startWithRestoredMessage starts the node and waits until it reports one restored message.
func startWithRestoredMessage(t *testing.T, n *harness.Node) {
	t.Helper()
	if err := n.Start(); err != nil {
		t.Fatal(err)
	}
	if err := n.WaitReady(t.Context()); err != nil {
		t.Fatal(err)
	}
	awaitRestored(t, n.Config, 1)
}
