package statedb

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
)

// minReferencedBytes is the minimum length of a value stored by reference. A shorter one is as cheap to store
// inline.
const minReferencedBytes = 4 << 10

// tagKey is the key of the database's tag. It sorts after all shards.
var tagKey = []byte{0xff, 0xff, 0xff}

// DB reads the state database and resolves references to bulk files. It is safe for concurrent use.
type DB struct {
	Pebble *pebble.DB
	Files  *BulkFiles
	// Readers tracks the reads in progress, so that their bulk files are not removed.
	Readers Readers
	tag     refTag
}

// Open returns the DB for db. It loads the tag that marks references, or generates one for a new database.
func Open(db *pebble.DB, files *BulkFiles) (*DB, error) {
	r := &DB{Pebble: db, Files: files}
	row, closer, err := db.Get(tagKey)
	if err == nil {
		copy(r.tag[:], row)
		return r, closer.Close()
	}
	if !errors.Is(err, pebble.ErrNotFound) {
		return nil, err
	}
	_, _ = rand.Read(r.tag[:])
	// The tag is flushed no later than the first row that uses it.
	return r, db.Set(tagKey, r.tag[:], pebble.NoSync)
}

// Ref returns the reference in a row, or false if the row holds the value itself.
func (r *DB) Ref(row []byte) (Ref, bool) { return r.tag.parse(row) }

// Value returns a row's value, reading it from a bulk file if the row is a reference.
func (r *DB) Value(row []byte) ([]byte, error) {
	if ref, ok := r.tag.parse(row); ok {
		return r.Files.Read(ref)
	}
	return row, nil
}

// Length returns the length of the value at the iterator, without reading a large value.
func (r *DB) Length(it *pebble.Iterator) (int, error) {
	v := it.LazyValue()
	if v.Len() != referenceLength {
		return v.Len(), nil
	}
	row, err := it.ValueAndErr()
	if ref, ok := r.tag.parse(row); ok {
		return int(lengthOf(ref)), err
	}
	return len(row), err
}

// References collects the keys in a batch that refer to bulk files. It is not safe for concurrent use, and the
// zero value is empty.
type References struct {
	// keys holds the encoded list of keys for each file.
	keys map[uint64][]byte
}

// Row returns the row to store for value, and records key if that row is a reference. value may be a slice of
// d, which may be nil, or already a reference.
func (refs *References) Row(r *DB, key, value []byte, d *EntryData) []byte {
	row := r.rowFor(value, d)
	ref, ok := r.tag.parse(row)
	if !ok {
		return row
	}
	if refs.keys == nil {
		refs.keys = map[uint64][]byte{}
	}
	list := binary.AppendUvarint(refs.keys[FileOf(ref)], uint64(len(key)))
	refs.keys[FileOf(ref)] = append(list, key...)
	return row
}

// rowFor returns a reference if value is a large slice of d and d is in a bulk file. Otherwise it returns
// value.
func (r *DB) rowFor(value []byte, d *EntryData) []byte {
	if d == nil || FileOf(d.Ref) == 0 || len(value) < minReferencedBytes {
		return value
	}
	if ref, ok := sliceRef(d.Ref, d.Bytes, value); ok {
		return r.tag.reference(ref)
	}
	return value
}

// Write adds the key lists to a batch that advances the shard to index.
func (refs *References) Write(b *pebble.Batch, shard uint16, index uint64) error {
	for file, list := range refs.keys {
		if err := b.Set(listKey(shard, file, index), list, nil); err != nil {
			return err
		}
	}
	return nil
}

// listKey returns the key of the list of rows written at index that refer to file.
func listKey(shard uint16, file, index uint64) []byte {
	name := binary.BigEndian.AppendUint64([]byte("large"), file)
	return Key(shard, KindLocal, binary.BigEndian.AppendUint64(name, index))
}

// eachListedKey calls f for each key in an encoded list.
func eachListedKey(list []byte, f func(key []byte) error) error {
	for len(list) > 0 {
		n, size := binary.Uvarint(list)
		if size <= 0 || n > uint64(len(list)-size) {
			return fmt.Errorf("%w: a data file has an invalid index", ErrDamaged)
		}
		end := size + int(n)
		if err := f(list[size:end]); err != nil {
			return err
		}
		list = list[end:]
	}
	return nil
}
