package transport

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"quorumta/internal/compress"
)

// extendedBit is the highest bit of a frame's length. It marks the extended frames used between zones:
//
//	+------------+------+---------------------+-----------------------------------+--------------+
//	| 1 + length | form | uncompressed length | neighbor, number of omitted       | an append,   |
//	| 4 BE       | 1    | 4 BE, if compressed | entries, and for each: position,  | as in        |
//	|            |      |                     | sum; if data is omitted           | frame.go     |
//	+------------+------+---------------------+-----------------------------------+--------------+
//
// Compression covers everything after the uncompressed length. The append has the length of each omitted entry
// but not its data, and sum is the XXH64 of that data. A replica requests the data from another one on the
// same kind of connection:
//
//	| 1 + length | form | requester, timeout in ms, number of entries, index and term of each |
//
// The response is a plain frame with the length of each entry's data, followed by all the data. It is empty if
// the entries have not arrived within the timeout.
const extendedBit = 1 << 31

// The flags in the flags byte of an extended frame. They can be combined, and their values must never change.
const (
	flagCompressed = 1 << iota // compressed with package compress
	flagOmitted                // the data of some entries must be fetched from a neighbor
	flagRelay                  // neighbors will request the data of these entries
	flagRequest                // a request for entry data, not an append
	knownFlags
)

// Zones provides a transport with the peers' zones.
type Zones interface {
	// Zone returns the peer's zone. It returns "" if that is this node's zone or unknown, or if not all
	// members support extended frames.
	Zone(peer string) string
	// Compressor returns the node's compressor.
	Compressor() *compress.Compressor
}

// omittedEntry is an entry whose data must be fetched from another replica.
type omittedEntry struct {
	position uint64 // its position in the append
	checksum uint64
	length   uint64
	entry    *raft.Log
}

// openExtendedFrame returns the flags byte of an extended frame and its body, decompressed if necessary.
func (t *Transport) openExtendedFrame(frame []byte) (flags byte, f fieldReader, err error) {
	if len(frame) == 0 || frame[0] >= knownFlags {
		return 0, f, fmt.Errorf("%w: unknown encoding", errMalformed)
	}
	flags = frame[0]
	frame = frame[1:]
	if flags&flagCompressed == 0 {
		return flags, fieldReader{rest: frame}, nil
	}
	if len(frame) < 4 || binary.BigEndian.Uint32(frame) > frameLimit || t.o.Zones == nil {
		return 0, f, fmt.Errorf("%w: the decompressed size exceeds the limit", errMalformed)
	}
	whole, err := t.o.Zones.Compressor().Decompress(frame[4:], int(binary.BigEndian.Uint32(frame)))
	if err != nil {
		return 0, f, fmt.Errorf("%w: %w", errMalformed, err)
	}
	return flags, fieldReader{rest: whole}, nil
}

// readAppend reads the next append from a connection, and fetches any omitted data. It serves the requests for
// entry data that arrive meanwhile.
func (t *Transport) readAppend(l *appendConn) (*raft.AppendEntriesRequest, error) {
	for {
		frame, extended, err := readAnyFrame(l)
		if err != nil {
			return nil, err
		}
		if !extended {
			r, err := decodeRequest(frame)
			if err == nil {
				l.classifyTraffic(isHeartbeat(r))
			}
			return r, err
		}
		flags, f, err := t.openExtendedFrame(frame)
		if err != nil {
			return nil, err
		}
		if flags == flagRequest {
			if err := t.serveEntries(l, f); err != nil {
				return nil, err
			}
			continue
		}
		return t.decodeExtendedAppend(flags, f)
	}
}

// decodeExtendedAppend decodes the append in an extended frame, fetches its omitted data, and caches it for
// neighbors if this replica is the zone's relay.
func (t *Transport) decodeExtendedAppend(flags byte, f fieldReader) (*raft.AppendEntriesRequest, error) {
	var neighbor raft.ServerAddress
	var omitted []omittedEntry
	if flags&flagOmitted != 0 {
		neighbor = raft.ServerAddress(f.readString())
		omitted = make([]omittedEntry, min(f.readUvarint(), maxEntries))
		for i := range omitted {
			omitted[i].position = f.readUvarint()
			omitted[i].checksum = f.readUvarint()
		}
	}
	r, err := f.readRequest(omitted)
	if err != nil {
		return nil, err
	}
	if err := t.fetchOmitted(r, neighbor, omitted); err != nil {
		return nil, fmt.Errorf("cannot fetch Raft log entry data: %w", err)
	}
	if flags&flagRelay != 0 {
		t.cache.add(r.Entries, t.o.HasEntry)
	}
	return r, nil
}

// fetchOmitted fetches the omitted data from the neighbor or, failing that, from the leader.
func (t *Transport) fetchOmitted(r *raft.AppendEntriesRequest, neighbor raft.ServerAddress, omitted []omittedEntry) error {
	if len(omitted) == 0 {
		return nil
	}
	size := uint64(0)
	for _, m := range omitted {
		size += m.length
		if m.length > frameLimit || size > frameLimit {
			return fmt.Errorf("%w: the entries exceed the size limit", errMalformed)
		}
	}
	err := t.fetchEntries(neighbor, omitted, neighborTimeout+time.Duration(size)*time.Second/minNeighborRate)
	if err == nil {
		return nil
	}
	t.o.Log.Info("failed to fetch entry data from a node in this zone; requesting it from the leader", "neighbour", neighbor, "err", err)
	return t.fetchEntries(t.DecodePeer(r.Addr), omitted, leaderFetchTimeout)
}
