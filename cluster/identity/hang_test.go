package identity

import (
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// blockingFS is a file system whose Create blocks until let is closed.
type blockingFS struct {
	vfs.FS
	came, let chan struct{}
}

func (h blockingFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	h.came <- struct{}{}
	<-h.let
	return h.FS.Create(name, c)
}

// Readers neither wait for a stalled disk nor see changes that are not durable yet.
func TestReadersDoNotWaitForTheDisk(t *testing.T) {
	mem := vfs.NewMem()
	mustOpen(t, owner(mem))
	disk := blockingFS{mem, make(chan struct{}), make(chan struct{})}
	p := mustOpen(t, owner(disk))
	set := make(chan error)
	go func() { set <- p.SetStage(StagePresent, 1) }()
	<-disk.came
	if s := p.Stage(1); s != StageNone {
		t.Errorf("Stage() before the write is durable = %q, want None", s)
	}
	close(disk.let)
	if err := <-set; err != nil {
		t.Fatal(err)
	}
	if s := p.Stage(1); s != StagePresent {
		t.Errorf("Stage() after Set() = %q, want Held", s)
	}
}

// A second writer waits for the first without stalling virtual time, and then sees its change.
func TestWritersQueueBehindAStalledDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfs.NewMem()
		mustOpen(t, owner(mem))
		disk := blockingFS{mem, make(chan struct{}, 2), make(chan struct{})}
		p := mustOpen(t, owner(disk))
		marked := make(chan error)
		for _, cause := range []Cause{Removed, Cloned} {
			go func() { marked <- p.MarkObsolete(Obsolescence{Cause: cause}) }()
			synctest.Wait()
		}
		close(disk.let)
		for range 2 {
			if err := <-marked; err != nil {
				t.Error(err)
			}
		}
		if got := p.Obsolete().Cause; got != Removed {
			t.Errorf("the recorded cause is %q, want the first one", got)
		}
	})
}
