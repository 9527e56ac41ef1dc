package store

import (
	"errors"
	"io"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/cluster/store/rows"
)

// brokenReader fails every point lookup.
type brokenReader struct{ pebble.Reader }

func (brokenReader) Get([]byte) ([]byte, io.Closer, error) { return nil, nil, syscall.EIO }

// When a disk fails, many reads fail at once. None may panic while the node is still exiting in an orderly way.
func TestFailedReadsWaitForFatal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, exited := options(t, vfs.NewMem()), make(chan struct{})
		o.Fatal = func(error) { <-exited }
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
				mustGet(s, brokenReader{}, rows.Name(1, rows.Shared, []byte("key")))
			}()
		}
		synctest.Wait()
		if n := len(panics); n > 0 {
			t.Errorf("%d reads panicked before Fatal returned", n)
		}
		close(exited)
		for range readers {
			if err := <-panics; !errors.Is(err, ErrDead) {
				t.Errorf("a read panicked with %v, want ErrDead", err)
			}
		}
	})
}
