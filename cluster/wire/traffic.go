package wire

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"quorumta/cluster/control"
	"quorumta/internal/compress"
)

// trafficKind classifies the bytes sent between members.
type trafficKind uint32

const (
	kindAppends    trafficKind = iota // entries and their responses
	kindHeartbeats                    // heartbeats and their responses
	kindElections                     // Raft's other requests
	kindCalls
	kindSnapshots // snapshot chunks
	numKinds
)

// kindNames holds the values of the metric's kind label.
var kindNames = [numKinds]string{"appends", "heartbeats", "elections", "calls", "snapshots"}

// protocolKinds is the default kind for each protocol.
var protocolKinds = map[string]trafficKind{raftProtocol: kindElections, callProtocol: kindCalls}

// traffic counts the bytes that this node sends to other members. Received bytes are counted by the sender, so
// the sum over all nodes includes every byte once.
type traffic struct {
	mu    sync.Mutex // guards the map, not the counters
	peers map[string]*peerTraffic
}

// peerTraffic counts the bytes sent to one member since startup.
type peerTraffic struct {
	bytes [numKinds]atomic.Int64
	// pendingChunkBytes is the number of snapshot bytes that have been passed to the RPC layer but not counted yet. They
	// share connections with other RPCs.
	pendingChunkBytes atomic.Int64
}

// setMembers adds counters for new members, and drops those of removed ones.
func (t *traffic) setMembers(self string, members map[string]string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	peers := map[string]*peerTraffic{}
	for name := range members {
		if name == self {
			continue
		}
		peers[name] = t.peers[name]
		if peers[name] == nil {
			peers[name] = &peerTraffic{}
		}
	}
	t.peers = peers
}

// forPeer returns a member's counters, or nil for a non-member.
func (t *traffic) forPeer(peer string) *peerTraffic {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.peers[peer]
}

// add counts n sent bytes. RPC bytes count as snapshots while chunks are pending.
func (t *peerTraffic) add(k trafficKind, n int64) {
	if k == kindCalls {
		part := t.takeChunks(n)
		t.bytes[kindSnapshots].Add(part)
		n -= part
	}
	t.bytes[k].Add(n)
}

// takeChunks returns how many of n RPC bytes belong to snapshots, and subtracts them from the pending chunks.
func (t *peerTraffic) takeChunks(n int64) int64 {
	for {
		pending := t.pendingChunkBytes.Load()
		part := min(pending, n)
		if part == 0 || t.pendingChunkBytes.CompareAndSwap(pending, pending-part) {
			return part
		}
	}
}

// publish exports the counters as a metric. zone returns a member's zone if it differs from this node's.
func (t *traffic) publish(m metric.Meter, zone func(member string) string) error {
	_, err := m.Int64ObservableCounter("quorumta_raft_sent_bytes", metric.WithUnit("By"),
		metric.WithDescription("Bytes sent to other nodes. The kind is appends, heartbeats, elections, calls (RPCs) or snapshots. The zone is empty for peers in this node's zone; by peer, zone, kind"),
		metric.WithInt64Callback(func(_ context.Context, to metric.Int64Observer) error {
			t.mu.Lock()
			defer t.mu.Unlock()
			for peer, s := range t.peers {
				attrs := metric.WithAttributes(attribute.String("peer", peer), attribute.String("zone", zone(peer)))
				for k := range numKinds {
					to.Observe(s.bytes[k].Load(), attrs, metric.WithAttributes(attribute.String("kind", kindNames[k])))
				}
			}
			return nil
		}))
	if err != nil {
		return fmt.Errorf("cannot register a metric: %w", err)
	}
	return nil
}

// Zone returns the peer's zone, or "" if that is this node's zone or unknown.
func (l *Layer) Zone(peer string) string { return l.port.o.Zone(control.NameOf(peer)) }

// Compressor returns the compressor for data sent to other zones.
func (l *Layer) Compressor() *compress.Compressor { return l.port.compressor }

// countAs attributes the connection's later writes to a member and a kind of traffic.
func (c *memberConn) countAs(s *peerTraffic, k trafficKind) {
	c.kind.Store(uint32(k))
	c.sent.Store(s)
}

// Write implements net.Conn.
func (c *memberConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	if s := c.sent.Load(); s != nil && n > 0 {
		s.add(trafficKind(c.kind.Load()), int64(n))
	}
	return n, err
}

// CountAsHeartbeats sets whether the next writes on an append connection count as heartbeats or as appends.
func (s *stream) CountAsHeartbeats(heartbeats bool) {
	k := kindAppends
	if heartbeats {
		k = kindHeartbeats
	}
	s.conn.kind.Store(uint32(k))
}
