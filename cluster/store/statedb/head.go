package statedb

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
)

// Node-local keys of a state: its head, and a flag that exists while a restore is unfinished.
const (
	headName      = "head"
	restoringName = "restoring"
)

// Head is a state's metadata. It is written with every batch and never modified in place.
type Head struct {
	Restoring    bool // stored under a separate key
	RestoreCount int  // number of restores started by this process; not stored
	Cluster      string
	StateID      [16]byte
	Applied      uint64
	Term         uint64
	Chain        [32]byte
}

// The encoding of a head:
//
//	+---------+---------+------+-------+---------+---------+
//	| version | applied | term | chain | StateID | cluster |
//	| 1       | 8 BE    | 8 BE | 32    | 16      | ...     |
//	+---------+---------+------+-------+---------+---------+
//
// The version is always the first byte. It is currently 2, and also covers the state machine's rows and
// running digest. The cluster ID takes up the rest.
const (
	headVersion = 2
	headFixed   = 1 + 8 + 8 + 32 + 16
)

// Head reads a shard's head. It returns nil for a new state.
func (r *DB) Head(from pebble.Reader, shard uint16) (*Head, error) {
	b, ok, err := r.Get(from, Key(shard, KindLocal, []byte(headName)))
	if err != nil || !ok {
		return nil, err
	}
	h, err := decodeHead(b)
	if err != nil {
		return nil, err
	}
	_, h.Restoring, err = r.Get(from, Key(shard, KindLocal, []byte(restoringName)))
	return &h, err
}

// Write adds the head to a batch. The restoring flag is changed only by the function Restoring.
func (h Head) Write(b *pebble.Batch, shard uint16) error {
	return b.Set(Key(shard, KindLocal, []byte(headName)), h.encode(), nil)
}

// SetRestoring adds the start or end of a restore to a batch. The start sets the restoring flag and deletes all
// replicated rows, and the end clears the flag.
func SetRestoring(b *pebble.Batch, shard uint16, restoring bool) error {
	key := Key(shard, KindLocal, []byte(restoringName))
	if !restoring {
		return b.Delete(key, nil)
	}
	from, to := KeyBounds(shard, KindReplicated, nil, nil)
	return errors.Join(b.Set(key, nil, nil), b.DeleteRange(from, to, nil))
}

// encode returns the head in its on-disk format.
func (h Head) encode() []byte {
	b := make([]byte, 0, headFixed+len(h.Cluster))
	b = append(b, headVersion)
	b = binary.BigEndian.AppendUint64(b, h.Applied)
	b = binary.BigEndian.AppendUint64(b, h.Term)
	b = append(b, h.Chain[:]...)
	b = append(b, h.StateID[:]...)
	return append(b, h.Cluster...)
}

// decodeHead is the inverse of Head.encode.
func decodeHead(b []byte) (Head, error) {
	switch {
	case len(b) > 0 && b[0] != headVersion:
		return Head{}, fmt.Errorf("the shard's data has version %d, but this binary reads only version %d; run the version of quorumta that wrote the data", b[0], headVersion)
	case len(b) < headFixed:
		return Head{}, fmt.Errorf("the shard's data is damaged: its header is too short (%d bytes)", len(b))
	}
	h := Head{Applied: binary.BigEndian.Uint64(b[1:]), Term: binary.BigEndian.Uint64(b[9:]), Cluster: string(b[headFixed:])}
	copy(h.Chain[:], b[17:])
	copy(h.StateID[:], b[49:])
	return h, nil
}
