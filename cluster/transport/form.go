package transport

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"quorumta/cluster/pack"
)

// Between zones frames can have a form, which the highest bit of their length tells:
//
//	+------------+------+-----------------+----------------------------------------+
//	| 1 + length | form | length unpacked | neighbour, how many entries are absent | an append as
//	| 4 BE       | 1    | 4 BE, if packed | and for each: its place, sum; if lean  | in frame.go
//	+------------+------+-----------------+----------------------------------------+
//
// If it is packed, everything behind the unpacked length is. Data of absent entries are not
// in the append, though their length is; sum is their XXH64. A member asks another
// one for them by a frame that goes the same way:
//
//	| 1 + length | form | who asks, patience in ms, number of entries, index and term of each |
//
// The answer is a plain frame: for each entry the length of its data, then the data of all. It
// is empty where they have not come within the patience.
//
// Members whose zones are known understand this: both came with level 7 of the cluster's
// format.
const formedBit = 1 << 31

// The forms of a frame, which can come together. The numbers must never change.
const (
	packed  = 1 << iota // by package pack
	lean                // some entries' data are to be had from a neighbour
	carried             // others will ask for the data of the entries
	asks                // no append: somebody asks for entries
	knownForms
)

// Zones is what a transport knows of zones.
type Zones interface {
	// Zone is where a peer is; "" where that is this node's own zone, or not known, or
	// not every member understands frames with a form.
	Zone(peer string) string
	// Packer is the node's.
	Packer() *pack.Packer
}

// missing is an entry whose data have to be had from elsewhere.
type missing struct {
	at     uint64 // its place in the append
	sum    uint64
	length uint64
	entry  *raft.Log
}

// open is what stands behind the form and, if there is one, the unpacked length.
func (t *Transport) open(frame []byte) (form byte, f fields, err error) {
	if len(frame) == 0 || frame[0] >= knownForms {
		return 0, f, fmt.Errorf("%w: unknown encoding", errMalformed)
	}
	form, frame = frame[0], frame[1:]
	if form&packed == 0 {
		return form, fields{rest: frame}, nil
	}
	if len(frame) < 4 || binary.BigEndian.Uint32(frame) > frameLimit || t.o.Zones == nil {
		return 0, f, fmt.Errorf("%w: the decompressed size exceeds the limit", errMalformed)
	}
	whole, err := t.o.Zones.Packer().Unpack(frame[4:], int(binary.BigEndian.Uint32(frame)))
	if err != nil {
		return 0, f, fmt.Errorf("%w: %w", errMalformed, err)
	}
	return form, fields{rest: whole}, nil
}

// next waits for an append, and returns it when the data of all its entries are here. What
// is asked meanwhile is answered.
func (t *Transport) next(l *link) (*raft.AppendEntriesRequest, error) {
	for {
		frame, formed, err := readAny(l)
		if err != nil {
			return nil, err
		}
		if !formed {
			r, err := requestOf(frame)
			if err == nil {
				l.count(beats(r))
			}
			return r, err
		}
		form, f, err := t.open(frame)
		if err != nil {
			return nil, err
		}
		if form == asks {
			if err := t.serveEntries(l, f); err != nil {
				return nil, err
			}
			continue
		}
		return t.formed(form, f)
	}
}

// formed is the append of a frame with a form.
func (t *Transport) formed(form byte, f fields) (*raft.AppendEntriesRequest, error) {
	var neighbour raft.ServerAddress
	var absent []missing
	if form&lean != 0 {
		neighbour = raft.ServerAddress(f.text())
		absent = make([]missing, min(f.number(), mostEntries))
		for i := range absent {
			absent[i].at, absent[i].sum = f.number(), f.number()
		}
	}
	r, err := f.request(absent)
	if err != nil {
		return nil, err
	}
	if err := t.complete(r, neighbour, absent); err != nil {
		return nil, fmt.Errorf("fetch entry data: %w", err)
	}
	if form&carried != 0 {
		t.nearby.add(r.Entries, t.o.Holds)
	}
	return r, nil
}

// complete gets the data of entries from the neighbour, and from the leader if that fails.
func (t *Transport) complete(r *raft.AppendEntriesRequest, neighbour raft.ServerAddress, absent []missing) error {
	if len(absent) == 0 {
		return nil
	}
	size := uint64(0)
	for _, m := range absent {
		if size += m.length; m.length > frameLimit || size > frameLimit {
			return fmt.Errorf("%w: the entries exceed the size limit", errMalformed)
		}
	}
	err := t.fetchEntries(neighbour, absent, nearPatience+time.Duration(size)*time.Second/slowestNearby)
	if err == nil {
		return nil
	}
	t.o.Log.Info("failed to fetch entry data from a node in this zone; requesting it from the leader", "neighbour", neighbour, "err", err)
	return t.fetchEntries(t.DecodePeer(r.Addr), absent, leaderPatience)
}
