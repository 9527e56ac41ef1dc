package transport

import (
	"bufio"
	"encoding/binary"
	"net"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/hashicorp/raft"
)

const (
	// minCompressRTT is the round-trip time from which appends are compressed. That costs about 50 µs per 10
	// KB at both ends together, 5% of this latency. A slow link reaches it when it is busy.
	minCompressRTT = time.Millisecond
	// minOmitBytes is the smallest entry whose data is omitted when a neighbor has it.
	minOmitBytes = 4 << 10
	// maxRelayLag is how many entries a zone's relay may be behind before it is replaced.
	maxRelayLag = maxEntries
	// fallbackPeriod is how long all followers in a zone get complete entries after one of them failed to get
	// the data from its neighbor.
	fallbackPeriod = 10 * time.Second
	// maxRetainedBuffer is the largest buffer that a connection keeps for its next frame.
	maxRetainedBuffer = 1 << 20
)

// remoteZones is a leader's state for followers in other zones. One follower per zone, the relay, receives
// the data of entries, and its neighbors in that zone fetch the data from it.
type remoteZones struct {
	mu            sync.Mutex // guards the rest
	peers         map[raft.ServerID]*remoteFollower
	relays        map[string]raft.ServerID // by zone
	fallbackUntil map[string]time.Time     // by zone: until when all followers get complete entries
}

// remoteFollower is a follower in another zone.
type remoteFollower struct {
	zone        string
	sent        uint64 // the last entry sent
	lastOmitted uint64 // the last entry of an append from which data was omitted
}

// chooseSource records that the entries first to last are being sent to a follower, and returns the neighbor
// from which it should fetch their data, or "" if the leader sends it. relays is true if this follower is the
// zone's relay. healthy reports whether a follower is responsive.
func (z *remoteZones) chooseSource(
	peer raft.ServerID, zone string, first, last uint64, healthy func(raft.ServerID) bool,
) (neighbor raft.ServerID, relays bool) {
	now := time.Now()
	z.mu.Lock()
	defer z.mu.Unlock()
	if z.peers == nil {
		z.peers = map[raft.ServerID]*remoteFollower{}
		z.relays = map[string]raft.ServerID{}
		z.fallbackUntil = map[string]time.Time{}
	}
	p := z.peers[peer]
	if p == nil {
		p = &remoteFollower{}
		z.peers[peer] = p
	}
	if first <= p.lastOmitted { // a retry, so it did not get the omitted data
		p.lastOmitted = 0
		z.fallbackUntil[zone] = now.Add(fallbackPeriod)
	}
	p.zone = zone
	p.sent = last
	if now.Before(z.fallbackUntil[zone]) || !z.hasNeighborLocked(peer, zone, healthy) {
		return "", false
	}
	relay := z.relays[zone]
	if c := z.peers[relay]; relay == peer || c == nil || c.zone != zone || c.sent+maxRelayLag < last || !healthy(relay) {
		z.relays[zone] = peer
		return "", true
	}
	return relay, false
}

// hasNeighborLocked reports whether another follower in the zone is responsive.
func (z *remoteZones) hasNeighborLocked(peer raft.ServerID, zone string, healthy func(raft.ServerID) bool) bool {
	for id, other := range z.peers {
		if id != peer && other.zone == zone && healthy(id) {
			return true
		}
	}
	return false
}

// recordOmitted records that data was omitted from an append that ends at last.
func (z *remoteZones) recordOmitted(peer raft.ServerID, last uint64) {
	z.mu.Lock()
	defer z.mu.Unlock()
	z.peers[peer].lastOmitted = last
}

// startFallback sends complete entries to a zone for fallbackPeriod, because one of its followers had to
// request data from this node.
func (z *remoteZones) startFallback(zone string, now time.Time) {
	z.mu.Lock()
	defer z.mu.Unlock()
	if zone != "" && z.fallbackUntil != nil {
		z.fallbackUntil[zone] = now.Add(fallbackPeriod)
	}
}

// frameEncoder builds the extended frames for a connection to one follower.
type frameEncoder struct {
	t               *Transport
	peer            raft.ServerID
	buf, compressed []byte
}

// encode returns an append as an extended frame, valid until the next call. It returns nil if a plain frame
// should be used: within a zone, or if nothing would be saved.
func (f *frameEncoder) encode(r *raft.AppendEntriesRequest) []byte {
	zone := f.t.remoteZoneOf(string(f.peer))
	if zone == "" || len(r.Entries) == 0 {
		return nil
	}
	last := r.Entries[len(r.Entries)-1].Index
	neighbor, relays := f.t.remote.chooseSource(f.peer, zone, r.Entries[0].Index, last, f.t.isResponsive)
	omitted := 0
	for _, e := range r.Entries {
		if neighbor != "" && len(e.Data) >= minOmitBytes {
			omitted++
		}
	}
	var flags byte
	switch {
	case relays:
		flags = flagRelay
	case omitted > 0:
		flags = flagOmitted
		f.t.remote.recordOmitted(f.peer, last)
	}
	latency, _ := f.t.HeartbeatLatency(f.peer, f.t.o.HeartbeatTimeout())
	if flags == 0 && latency < minCompressRTT {
		return nil
	}
	f.encodeUncompressed(r, flags, neighbor, omitted)
	if latency >= minCompressRTT && f.compress(flags) {
		return f.compressed
	}
	return f.buf
}

// encodeUncompressed builds the uncompressed frame in f.buf.
func (f *frameEncoder) encodeUncompressed(r *raft.AppendEntriesRequest, flags byte, neighbor raft.ServerID, omitted int) {
	if cap(f.buf) > maxRetainedBuffer {
		f.buf = nil
	}
	b := append(f.buf[:0], 0, 0, 0, 0, flags) // the first 4 bytes are reserved for the length
	if omitted > 0 {
		b = appendUvarints(appendString(b, []byte(neighbor)), uint64(omitted))
		for i, e := range r.Entries {
			if len(e.Data) >= minOmitBytes {
				b = appendUvarints(b, uint64(i), xxhash.Sum64(e.Data))
			}
		}
	}
	b = appendRequestFields(b, r)
	for _, e := range r.Entries {
		if omitted == 0 || len(e.Data) < minOmitBytes {
			b = append(b, e.Data...)
		}
	}
	f.buf = finishExtendedFrame(b)
}

// compress builds the compressed form of f.buf in f.compressed, and reports whether it saves enough.
func (f *frameEncoder) compress(flags byte) (ok bool) {
	if cap(f.compressed) > maxRetainedBuffer {
		f.compressed = nil
	}
	body := f.buf[5:] // after the length (4 bytes) and the flags
	b := append(f.compressed[:0], 0, 0, 0, 0, flags|flagCompressed)
	b = binary.BigEndian.AppendUint32(b, uint32(len(body)))
	f.compressed, ok = f.t.o.Zones.Compressor().Compress(b, body)
	if ok {
		f.compressed = finishExtendedFrame(f.compressed)
	}
	return ok
}

// finishExtendedFrame fills in a frame's length and marks it as extended.
func finishExtendedFrame(b []byte) []byte {
	finishFrame(b, 0)
	b[0] |= extendedBit >> 24
	return b
}

// connect returns an idle append connection to the peer from the pool, or dials a new one.
func (t *Transport) connect(pool *connPool, target raft.ServerAddress, timeout time.Duration) (*appendConn, error) {
	if l := pool.take(target); l != nil {
		return l, nil
	}
	conn, err := t.o.Stream.DialAppends(target, timeout)
	if err != nil {
		return nil, err
	}
	return t.newAppendConn(conn, target), nil
}

// newAppendConn wraps a connection for appends to a peer, whose address is its Raft ID.
func (t *Transport) newAppendConn(conn net.Conn, target raft.ServerAddress) *appendConn {
	return &appendConn{Conn: conn, out: bufio.NewWriterSize(conn, sendBuffer), encoder: frameEncoder{t: t, peer: raft.ServerID(target)}}
}

// classifyTraffic makes the traffic metric count the next writes as heartbeats or as appends.
func (l *appendConn) classifyTraffic(heartbeatsOnly bool) {
	if c, ok := l.Conn.(interface{ CountAsHeartbeats(yes bool) }); ok {
		c.CountAsHeartbeats(heartbeatsOnly)
	}
}

// remoteZoneOf returns the peer's zone if it differs from this node's, and "" otherwise.
func (t *Transport) remoteZoneOf(peer string) string {
	if t.o.Zones == nil {
		return ""
	}
	return t.o.Zones.Zone(peer)
}

// isResponsive reports whether a follower has acknowledged a heartbeat within half the heartbeat timeout.
func (t *Transport) isResponsive(peer raft.ServerID) bool {
	_, ok := t.HeartbeatLatency(peer, t.o.HeartbeatTimeout()/2)
	return ok
}
