package store

import (
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// powerLosses is an in-memory disk that records, before each write, what a power failure would leave. It keeps
// none, half and all of the unsynced data in turn.
type powerLosses struct {
	mem *vfs.MemFS
	fs  vfs.FS // mem, with the recording

	mu   sync.Mutex // guards the rest
	on   bool
	left []*vfs.MemFS
}

func newPowerCuts() *powerLosses {
	p := &powerLosses{mem: vfs.NewCrashableMem()}
	p.fs = errorfs.Wrap(p.mem, errorfs.InjectorFunc(p.cut))
	return p
}

func (p *powerLosses) cut(op errorfs.Op) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.on || op.Kind.ReadOrWrite() != errorfs.OpIsWrite {
		return nil
	}
	n := len(p.left)
	p.left = append(p.left, p.mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50 * (n % 3), RNG: rand.New(rand.NewPCG(uint64(n), 0))}))
	return nil
}

// during runs work and returns the disks left by a power failure at each of its writes.
func (p *powerLosses) during(t *testing.T, work func() error) []*vfs.MemFS {
	t.Helper()
	p.mu.Lock()
	p.on = true
	p.mu.Unlock()
	err := work()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.on = false
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("power is lost %d times", len(p.left))
	return p.left
}
