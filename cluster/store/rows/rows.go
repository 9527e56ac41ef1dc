package rows

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
)

// leastLarge is the length from which on a value may be a reference: a short one costs as much
// where it is.
const leastLarge = 4 << 10

// tagKey is where the Pebble keeps its tag. It is behind every shard.
var tagKey = []byte{0xff, 0xff, 0xff}

// Rows are the rows of the states' Pebble. Their methods may be called from any
// goroutine.
type Rows struct {
	DB    *pebble.DB
	Files *Files
	// Readers are those who read rows, from before until after.
	Readers Readers
	tag     tag
}

// Open reads the tag by which the Pebble tells its references.
func Open(db *pebble.DB, files *Files) (*Rows, error) {
	r := &Rows{DB: db, Files: files}
	row, closer, err := db.Get(tagKey)
	if err == nil {
		copy(r.tag[:], row)
		return r, closer.Close()
	}
	if !errors.Is(err, pebble.ErrNotFound) {
		return nil, err
	}
	_, _ = rand.Read(r.tag[:])
	// It is flushed no later than the first row that has it.
	return r, db.Set(tagKey, r.tag[:], pebble.NoSync)
}

// Ref is what a row refers to; false if it is the value itself.
func (r *Rows) Ref(row []byte) (Ref, bool) { return r.tag.parse(row) }

// Value is the value of a row.
func (r *Rows) Value(row []byte) ([]byte, error) {
	if ref, ok := r.tag.parse(row); ok {
		return r.Files.Read(ref)
	}
	return row, nil
}

// Length is that of the value of the row to which the iterator points. It reads no large
// value.
func (r *Rows) Length(it *pebble.Iterator) (int, error) {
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

// References are what the rows of a batch refer to. It is used by one goroutine; the zero value refers to
// nothing.
type References struct {
	// keys are those of the values in each file, as they are listed.
	keys map[uint64][]byte
}

// Row is the row in which a key has the value, which may be a piece of d; d may be nil. It
// may be given the row as well.
func (s *References) Row(r *Rows, key, value []byte, d *Data) []byte {
	row := r.row(value, d)
	ref, ok := r.tag.parse(row)
	if !ok {
		return row
	}
	if s.keys == nil {
		s.keys = map[uint64][]byte{}
	}
	list := binary.AppendUvarint(s.keys[FileOf(ref)], uint64(len(key)))
	s.keys[FileOf(ref)] = append(list, key...)
	return row
}

// row is the row for a value, which refers to it where it is a long piece of d.
func (r *Rows) row(value []byte, d *Data) []byte {
	if d == nil || FileOf(d.At) == 0 || len(value) < leastLarge {
		return value
	}
	if ref, ok := pieceOf(d.At, d.Bytes, value); ok {
		return r.tag.reference(ref)
	}
	return value
}

// Write puts the lists of keys into the batch, which leads the shard to the index.
func (s *References) Write(b *pebble.Batch, shard uint16, index uint64) error {
	for file, list := range s.keys {
		if err := b.Set(listKey(shard, file, index), list, nil); err != nil {
			return err
		}
	}
	return nil
}

func listKey(shard uint16, file, index uint64) []byte {
	name := binary.BigEndian.AppendUint64([]byte("large"), file)
	return Name(shard, Local, binary.BigEndian.AppendUint64(name, index))
}

// each calls f for each key in a list.
func each(list []byte, f func(key []byte) error) error {
	for len(list) > 0 {
		n, size := binary.Uvarint(list)
		if size <= 0 || n > uint64(len(list)-size) {
			return fmt.Errorf("%w: invalid list of references", ErrDamaged)
		}
		end := size + int(n)
		if err := f(list[size:end]); err != nil {
			return err
		}
		list = list[end:]
	}
	return nil
}
