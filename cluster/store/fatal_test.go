package store

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/hashicorp/raft"

	"quorumta/cluster/store/statedb"
)

// brokenReader fails every point lookup.
type brokenReader struct{ pebble.Reader }

func (brokenReader) Get([]byte) ([]byte, io.Closer, error) { return nil, nil, syscall.EIO }

// When a disk fails, many reads fail at once. None may panic while the node is still exiting in an orderly way.
func TestFailedReadsWaitForFatal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, exited := options(t, vfs.NewMem()), make(chan struct{})
		o.OnFatal = func(error) { <-exited }
		s := openWith(t, o)
		defer s.Close()
		const readers = 3
		panics := make(chan error, readers)
		for range readers {
			go func() {
				defer func() {
					err, _ := recover().(error)
					panics <- err
				}()
				mustGet(s, new(statedb.Cursor), brokenReader{}, statedb.Key(1, statedb.KindReplicated, []byte("key")))
			}()
		}
		synctest.Wait()
		if n := len(panics); n > 0 {
			t.Errorf("%d reads panicked before Fatal returned", n)
		}
		close(exited)
		for range readers {
			if err := <-panics; !errors.Is(err, ErrFailed) {
				t.Errorf("a read panicked with %v, want ErrDead", err)
			}
		}
	})
}

// Pebble panics in a background goroutine if it sees an error at the end of a blob file. That must not happen
// however long the process takes to exit, and neither Close nor Open may wait for the flush.
func TestFailureAtTheEndOfABlobFileDoesNotPanic(t *testing.T) {
	mem := vfs.NewCrashableMem()
	var failing atomic.Bool
	breakBlobSyncs := errorfs.InjectorFunc(func(op errorfs.Op) error {
		if failing.Load() && op.Kind == errorfs.OpFileSyncData && strings.HasSuffix(op.Path, ".blob") {
			return syscall.EIO
		}
		return nil
	})
	o := options(t, errorfs.Wrap(mem, breakBlobSyncs))
	o.OnFatal = func(error) {}
	s := openWith(t, o)
	entry := &raft.Log{Index: 1, Term: 1, Data: bytes.Repeat([]byte("x"), 2*minSeparatedBytes)}
	if err := logOf(t, s).StoreLog(entry); err != nil {
		t.Fatal(err)
	}
	failing.Store(true)
	if err := s.flushLog(); !errors.Is(err, syscall.EIO) {
		t.Errorf("flushLog() = %v, want EIO", err)
	}
	if err := s.Close(); !errors.Is(err, ErrAbandoned) {
		t.Errorf("Close() = %v, want ErrAbandoned", err)
	}

	o.FS = errorfs.Wrap(mem.CrashClone(vfs.CrashCloneCfg{}), breakBlobSyncs)
	if _, err := Open(o); !errors.Is(err, ErrNoFlush) {
		t.Errorf("Open() on the failing disk = %v, want ErrNoFlush", err)
	}

	s = open(t, mem.CrashClone(vfs.CrashCloneCfg{}))
	defer mustClose(t, s)
	var got raft.Log
	if err := logOf(t, s).GetLog(1, &got); err != nil || !bytes.Equal(got.Data, entry.Data) {
		t.Errorf("GetLog() after a restart = %d bytes, %v; want the entry", len(got.Data), err)
	}
}

// Pebble reports a flush that an excise has canceled as a background error, and then repeats it.
func TestCanceledFlushIsNotFatal(t *testing.T) {
	o := options(t, vfs.NewMem())
	o.OnFatal = func(error) {}
	s := openWith(t, o)
	defer s.Close()
	report := s.commonOptions("state", new(blobRewrites)).EventListener.BackgroundError
	report(pebble.ErrCancelledCompaction)
	if err := s.Err(); err != nil {
		t.Fatalf("after a canceled flush, Err() = %v, want nil", err)
	}
	report(syscall.EIO)
	if err := s.Err(); !errors.Is(err, syscall.EIO) {
		t.Errorf("after a failed flush, Err() = %v, want EIO", err)
	}
}
