package statedb

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

func pebbleOf(t *testing.T) *pebble.DB {
	db, err := pebble.Open("db", &pebble.Options{FS: vfs.NewMem(), Logger: pebble.DefaultLogger})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	return db
}

// A row that is inserted and deleted again is never written, even across updates. A row that may be in Pebble
// is deleted there.
func TestShortLivedRowsAreNotWritten(t *testing.T) {
	db := pebbleOf(t)
	var all Changes
	step := func(change func(c *Changes)) {
		var c Changes
		change(&c)
		all.Append(&c)
	}
	step(func(c *Changes) {
		c.Set([]byte("at once"), []byte("x"), true, nil)
		c.Delete([]byte("at once"))
		c.Set([]byte("soon"), []byte("x"), true, nil)
		c.Delete([]byte("old"))
	})
	step(func(c *Changes) {
		c.Set([]byte("soon"), []byte("longer"), false, nil)
		c.Set([]byte("old"), []byte("again"), true, nil)
	})
	step(func(c *Changes) {
		c.Delete([]byte("soon"))
		c.Delete([]byte("old"))
	})
	batch := db.NewBatch()
	defer batch.Close()
	if err := all.Write(&DB{}, batch, 1, &References{}); err != nil {
		t.Fatal(err)
	}
	if value, changed := all.Get([]byte("old")); !changed || value != nil || batch.Count() != 1 {
		t.Errorf("the batch has %d operations and Get(old) = %q, %v, want only the deletion of old", batch.Count(), value, changed)
	}
	all.Delete([]byte("old"))
	all.Clear()
	if all.Size() != 0 {
		t.Errorf("Size() after Clear = %d, want 0", all.Size())
	}
}

// A slice keeps its whole entry in memory. When too many entries are held, FreeEntryData replaces the slices of the
// older ones with bulk file references.
func TestShedReplacesOldSlicesWithReferences(t *testing.T) {
	fs := vfs.NewMem()
	files, err := OpenBulkFiles(fs, "", 0, 1000)
	if err != nil {
		t.Fatal(err)
	}
	defer files.Close()
	r := &DB{Files: files, tag: refTag{1}}
	var all Changes
	key := func(entry, n int) []byte { return fmt.Appendf(nil, "%d/%d", entry, n) }
	value := func(entry, n int) []byte { return bytes.Repeat([]byte(key(entry, n)), minReferencedBytes) }
	for entry := range 16 {
		d := &EntryData{Bytes: slices.Concat(value(entry, 0), value(entry, 1), make([]byte, 1<<20))}
		refs, synced, err := files.Append([][]byte{d.Bytes}, sumsOf([][]byte{d.Bytes}), false)
		if err := errors.Join(err, synced()); err != nil {
			t.Fatal(err)
		}
		d.Ref = refs[0]
		var c Changes
		c.Set(key(entry, 0), d.Bytes[:len(value(entry, 0))], true, d)
		c.Set(key(entry, 1), d.Bytes[len(value(entry, 0)):][:len(value(entry, 1))], true, d)
		all.Append(&c)
	}
	all.Delete(key(3, 0))
	all.Delete(key(3, 1))
	if all.FreeEntryData(r, 15*(1<<20+128<<10)); all.entryDataBytes < 15<<20 {
		t.Fatalf("Shed within the limit left %d bytes, want all 15 entries", all.entryDataBytes)
	}
	if all.FreeEntryData(r, 8<<20); all.entryDataBytes > 4<<20 || all.entryDataBytes < 2<<20 {
		t.Errorf("Shed to 8 MiB left %d bytes, want 2 to 4 MiB", all.entryDataBytes)
	}
	for entry := range 16 {
		row, _ := all.Get(key(entry, 1))
		if entry == 3 {
			continue
		}
		if _, refers := r.Ref(row); refers != (entry < 13) {
			t.Errorf("entry %d: stored by reference = %v, want true only below entry 13", entry, refers)
		}
		if got, err := r.Value(row); err != nil || !bytes.Equal(got, value(entry, 1)) {
			t.Errorf("entry %d: Value returned %d bytes, %v, want the original value", entry, len(got), err)
		}
	}
	db := pebbleOf(t)
	batch := db.NewBatch()
	defer batch.Close()
	var l References
	if err := all.Write(r, batch, 1, &l); err != nil {
		t.Fatal(err)
	}
	listed := 0
	for _, list := range l.keys {
		if err := eachListedKey(list, func([]byte) error { listed++; return nil }); err != nil {
			t.Fatal(err)
		}
	}
	if listed != 30 {
		t.Errorf("%d rows are listed as references, want 30", listed)
	}
}

// An entry is evicted from the cache when its last slice is deleted, and can still be read from disk.
func TestReleaseEvictsUnusedEntries(t *testing.T) {
	files := open(t, vfs.NewMem())
	defer files.Close()
	entries := [][]byte{value(2*minReferencedBytes, 'a'), value(2*minReferencedBytes, 'b')}
	refs := put(t, files, entries...)
	var all Changes
	step := func(kept int, change func(c *Changes)) {
		t.Helper()
		var c Changes
		change(&c)
		all.Append(&c)
		all.EvictUnused(files)
		if len(files.recent.values) != kept || files.recent.bytes != int64(kept*2*minReferencedBytes) {
			t.Fatalf("the cache has %d entries of %d bytes, want %d entries", len(files.recent.values), files.recent.bytes, kept)
		}
	}
	step(2, func(c *Changes) {
		d := &EntryData{Bytes: entries[0], Ref: refs[0]}
		c.Set([]byte("first"), d.Bytes[:minReferencedBytes], true, d)
		c.Set([]byte("first"), d.Bytes[:minReferencedBytes], false, d)
		c.Set([]byte("second"), d.Bytes[minReferencedBytes:], true, d)
	})
	step(2, func(c *Changes) { c.Delete([]byte("first")) })
	step(1, func(c *Changes) {
		c.Set([]byte("at once"), entries[1], true, &EntryData{Bytes: entries[1], Ref: refs[1]})
		c.Delete([]byte("at once"))
	})
	if _, kept := files.recent.get(refs[0]); !kept {
		t.Error("an entry that is still in use was evicted")
	}
	step(0, func(c *Changes) { c.Delete([]byte("second")) })
	for i, ref := range refs {
		if got, err := files.Read(ref); err != nil || !bytes.Equal(got, entries[i]) {
			t.Errorf("entry %d: Read returned %d bytes, %v, want the original value", i, len(got), err)
		}
	}
}

// Set buffers a row's new value. fresh means that the key does not exist in the state. A large value is not
// copied if it is a slice of d, which may be nil.
func (c *Changes) Set(key, value []byte, fresh bool, d *EntryData) {
	c.put(key, newChange(value, fresh, d))
}

// Delete buffers the deletion of a row.
func (c *Changes) Delete(key []byte) { c.put(key, change{}) }
