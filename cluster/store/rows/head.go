package rows

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
)

// Local names of a state: one has its head, and the other is there while a restore was
// begun and not ended.
const (
	headName      = "head"
	restoringName = "restoring"
)

// Head is what a state says of itself. It is written with every batch and never changed
// in place.
type Head struct {
	Restoring bool // is a key of its own
	Era       int  // how many restores this process has begun; not stored
	Cluster   string
	Lineage   [16]byte
	Applied   uint64
	Term      uint64
	Chain     [32]byte
}

// The encoded head:
//
//	+---------+---------+------+-------+---------+---------+
//	| version | applied | term | chain | lineage | cluster |
//	| 1       | 8 BE    | 8 BE | 32    | 16      | ...     |
//	+---------+---------+------+-------+---------+---------+
//
// version is the first byte for ever and 2 here, which stands for the machine's
// rows and its running digest too; the rest is the cluster's id.
const (
	headVersion = 2
	headFixed   = 1 + 8 + 8 + 32 + 16
)

// Head reads the head of a state; nil if it is new.
func (r *Rows) Head(from pebble.Reader, shard uint16) (*Head, error) {
	b, ok, err := r.Get(from, Name(shard, Local, []byte(headName)))
	if err != nil || !ok {
		return nil, err
	}
	h, err := decodeHead(b)
	if err != nil {
		return nil, err
	}
	_, h.Restoring, err = r.Get(from, Name(shard, Local, []byte(restoringName)))
	return &h, err
}

// Write puts the head into a batch of the state; whether it is being restored changes by
// Restoring alone.
func (h Head) Write(b *pebble.Batch, shard uint16) error {
	return b.Set(Name(shard, Local, []byte(headName)), h.encode(), nil)
}

// Restoring puts into a batch that a restore begins, which empties the state, or that it ends.
func Restoring(b *pebble.Batch, shard uint16, begins bool) error {
	key := Name(shard, Local, []byte(restoringName))
	if !begins {
		return b.Delete(key, nil)
	}
	from, to := Bounds(shard, Shared, nil, nil)
	return errors.Join(b.Set(key, nil, nil), b.DeleteRange(from, to, nil))
}

func (h Head) encode() []byte {
	b := make([]byte, 0, headFixed+len(h.Cluster))
	b = append(b, headVersion)
	b = binary.BigEndian.AppendUint64(b, h.Applied)
	b = binary.BigEndian.AppendUint64(b, h.Term)
	b = append(b, h.Chain[:]...)
	b = append(b, h.Lineage[:]...)
	return append(b, h.Cluster...)
}

func decodeHead(b []byte) (Head, error) {
	switch {
	case len(b) > 0 && b[0] != headVersion:
		return Head{}, fmt.Errorf("the state has version %d, but this binary reads version %d; start the version that wrote it", b[0], headVersion)
	case len(b) < headFixed:
		return Head{}, fmt.Errorf("head of %d bytes cannot be decoded", len(b))
	}
	h := Head{Applied: binary.BigEndian.Uint64(b[1:]), Term: binary.BigEndian.Uint64(b[9:]), Cluster: string(b[headFixed:])}
	copy(h.Chain[:], b[17:])
	copy(h.Lineage[:], b[49:])
	return h, nil
}
