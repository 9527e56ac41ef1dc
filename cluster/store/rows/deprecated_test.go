package rows

import (
	"bytes"
	"slices"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// plainState commits batches directly.
type plainState struct{ sync.Mutex }

func (*plainState) Write(b *pebble.Batch) error { return b.Commit(pebble.NoSync) }
func (*plainState) Fail(err error) error        { return err }

// The collector removes a sealed file once no log needs it, its values have moved and its readers are done.
func TestCollectorRemovesUnreferencedFiles(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	files := open(t, vfs.NewMem())
	r, err := Open(pebbleOf(t), files)
	must(err)
	large, key := value(minReferenced, 'a'), []byte("key")
	ref := put(t, files, large)[0]
	number := FileOf(ref)
	var refs References
	b := r.DB.NewBatch()
	must(b.Set(Name(1, Shared, key), refs.Row(r, key, large, &Data{Bytes: large, At: ref}), nil))
	must(refs.Write(b, 1, 1))
	must(b.Commit(pebble.NoSync))
	if got := files.Full(); len(got) != 0 {
		t.Fatalf("Full() = %v while the file is appended to, want none", got)
	}
	must(files.Seal())
	put(t, files, large)

	c, states := &Collector{Rows: r}, map[uint16]State{1: &plainState{}}
	if must(c.Find(files.Full(), number, states)); c.Newest() != 0 {
		t.Fatalf("Newest() = %d while a log needs the file, want 0", c.Newest())
	}
	reader := r.Readers.Enter()
	if must(c.Find(files.Full(), number+1, states)); c.Newest() != number {
		t.Fatalf("Newest() = %d, want %d", c.Newest(), number)
	}
	syncs := 0
	syncLog := func() error { syncs++; return nil }
	must(c.Remove(number, syncLog))
	r.Readers.Leave(reader)
	must(c.Remove(number-1, syncLog))
	if got := files.Full(); !slices.Equal(got, []uint64{number}) {
		t.Fatalf("Full() = %v with a reader or before the flush, want file %d", got, number)
	}
	if must(c.Remove(number, syncLog)); len(files.Full()) != 0 || syncs != 1 {
		t.Errorf("Full() = %v after %d syncs of the log, want no file and one sync", files.Full(), syncs)
	}
	row, closer, err := r.DB.Get(Name(1, Shared, key))
	must(err)
	if !bytes.Equal(row, large) {
		t.Errorf("the row has %d bytes, want the value itself", len(row))
	}
	must(closer.Close())
}
