package measure

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"quorumta/internal/testenv"
)

// An exited grandchild's usage is counted, and Close leaves no processes or cgroup.
func TestGroupCountsDescendants(t *testing.T) {
	g := NewGroup("test")
	file := filepath.Join(t.TempDir(), "data")
	cmd := exec.Command("sh", "-c", `sh -c 'i=0; while [ $i -lt 60000 ]; do i=$((i+1)); done; dd if=/dev/zero of="$0" bs=1M count=4 conv=fsync 2>/dev/null' "$0"; touch "$0.done"; sleep 60`, file)
	g.Wrap(cmd)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	testenv.WaitFor(t, 30*time.Second, "the marker file", func() bool { return exists(file + ".done") })
	u, err := g.Usage()
	if err != nil {
		t.Fatal(err)
	}
	if u.CPU < 10*time.Millisecond || u.Processes == 0 || u.MemoryBytes == 0 {
		t.Errorf("usage %+v: the grandchild's time is missing", u)
	}
	if u.WrittenBytes < 4<<20 {
		t.Logf("written %d: a file system without a disk", u.WrittenBytes)
	}
	done := make(chan struct{})
	go func() { _ = cmd.Wait(); close(done) }()
	if err := g.Close(); err != nil {
		t.Fatal(err)
	}
	<-done
	if g.dir != "" && exists(g.dir) {
		t.Errorf("cgroup %s still exists after Close", g.dir)
	}
}

// Without cgroups, the group is the tree of started processes.
func TestGroupWithoutControlGroup(t *testing.T) {
	g := &Group{name: "plain"}
	cmd := exec.Command("sh", "-c", "sleep 60 & sleep 60")
	g.Wrap(cmd)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	testenv.WaitFor(t, 30*time.Second, "three processes", func() bool { return len(g.PIDs()) == 3 })
	defer func() { _ = cmd.Wait() }() // until then it is a zombie, for which Close must not wait
	if err := g.Close(); err != nil {
		t.Fatal(err)
	}
}

func TestReadStatOfOwnProcess(t *testing.T) {
	if _, err := readStat(os.Getpid()); err != nil {
		t.Fatal(err)
	}
}
