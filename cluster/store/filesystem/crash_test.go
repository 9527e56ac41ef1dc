package filesystem

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"quorumta/internal/testenv"
)

// Synced data survives repeated power failures, with new and recycled WALs, whether or not there was space for
// the zeros.
func TestSyncedDataSurvivesPowerFailures(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	var reused, cramped atomic.Int64
	for seed := range uint64(12) {
		random := rand.New(rand.NewPCG(seed, 1))
		mem := vfs.NewCrashableMem()
		synced := map[string]bool{}
		var known Expected
		for round := range 6 {
			var mu sync.Mutex
			dice := rand.New(rand.NewPCG(seed, uint64(round)))
			fs := errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
				mu.Lock()
				defer mu.Unlock()
				switch {
				case op.Kind == errorfs.OpReuseForWrite:
					reused.Add(1)
				case op.Kind == errorfs.OpFileWriteAt && strings.HasSuffix(op.Path, ".log") && seed%2 == 1 && dice.IntN(300) == 0:
					cramped.Add(1)
					return syscall.ENOSPC
				}
				return nil
			}))
			if err := Check(mem, "db", known); err != nil && round > 0 {
				t.Fatalf("seed %d, round %d: %v", seed, round, err)
			}
			var created atomic.Uint64
			db, err := pebble.Open("db", &pebble.Options{
				FS: ZeroFillWALs(fs), FormatMajorVersion: pebble.FormatNewest, MemTableSize: 96 << 10, Logger: quiet{},
				EventListener: &pebble.EventListener{
					WALCreated: func(i pebble.WALCreateInfo) { created.Store(uint64(i.FileNum)) },
				},
			})
			if err != nil {
				t.Fatalf("seed %d, round %d: %v", seed, round, err)
			}
			known.WAL = created.Load() // as the store does
			for key := range synced {
				_, closer, err := db.Get([]byte(key))
				if err != nil {
					t.Fatalf("seed %d, round %d: %s is lost: %v", seed, round, key, err)
				}
				_ = closer.Close()
			}
			for i := range random.IntN(200) {
				key := fmt.Sprint(round, " ", i)
				mode := pebble.NoSync
				if random.IntN(3) > 0 {
					mode = pebble.Sync
				}
				if err := db.Set([]byte(key), make([]byte, random.IntN(9000)), mode); err != nil {
					t.Fatal(err)
				}
				if mode == pebble.Sync {
					synced[key] = true
				}
			}
			clone := mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: random.IntN(101), RNG: random})
			if err := db.Close(); err != nil && !errors.Is(err, syscall.ENOSPC) {
				t.Fatal(err)
			}
			mem = clone
		}
	}
	if reused.Load() == 0 || cramped.Load() == 0 {
		t.Errorf("%d WALs were recycled and %d writes found the disk full, want both cases covered", reused.Load(), cramped.Load())
	}
}
