package wire

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"quorumta/cluster/pack"
)

// kind is what bytes between members are for. The names are those of the metric.
type kind uint32

const (
	ofAppends    kind = iota // entries, and the answers to them
	ofHeartbeats             // and the answers to them
	ofElections              // Raft's other requests
	ofCalls
	ofSnapshots // states that members fetch from each other
	kinds
)

// kindNames are the values of the label.
var kindNames = [kinds]string{"appends", "heartbeats", "elections", "calls", "snapshots"}

// protocolKinds is what connections carry unless it is said.
var protocolKinds = map[string]kind{raftProtocol: ofElections, callProtocol: ofCalls}

// traffic counts what this node sends to the other members. What it receives is counted
// by them, so that the sum over all nodes has every byte once.
type traffic struct {
	mu    sync.Mutex // guards peers, not what they have counted
	peers map[string]*sent
}

// sent is what one member was sent since the start.
type sent struct {
	bytes [kinds]atomic.Int64
	// chunks is how many bytes of snapshots were handed over among the calls and are still
	// to be counted: calls share their connections.
	chunks atomic.Int64
}

// settle begins to count for new members, and forgets those that have left.
func (t *traffic) settle(self string, members map[string]string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	peers := map[string]*sent{}
	for name := range members {
		if name == self {
			continue
		}
		if peers[name] = t.peers[name]; peers[name] == nil {
			peers[name] = &sent{}
		}
	}
	t.peers = peers
}

// to is the count of a member; nil for who is none.
func (t *traffic) to(peer string) *sent {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.peers[peer]
}

// add counts what a connection has sent.
func (s *sent) add(k kind, n int64) {
	if k == ofCalls {
		part := s.takeChunks(n)
		s.bytes[ofSnapshots].Add(part)
		n -= part
	}
	s.bytes[k].Add(n)
}

// takeChunks is how many of n bytes of calls belong to snapshots.
func (s *sent) takeChunks(n int64) int64 {
	for {
		have := s.chunks.Load()
		part := min(have, n)
		if part == 0 || s.chunks.CompareAndSwap(have, have-part) {
			return part
		}
	}
}

// publish has the meter read the counts; zone is where a member is, if that is another
// zone than this node's.
func (t *traffic) publish(m metric.Meter, zone func(member string) string) error {
	_, err := m.Int64ObservableCounter("quorumta_raft_sent_bytes", metric.WithUnit("By"),
		metric.WithDescription("Bytes sent to other nodes. The kind is appends, heartbeats, elections, calls (RPCs) or snapshots. The zone is empty for peers in this node's zone; by peer, zone, kind"),
		metric.WithInt64Callback(func(_ context.Context, to metric.Int64Observer) error {
			t.mu.Lock()
			defer t.mu.Unlock()
			for peer, s := range t.peers {
				where := metric.WithAttributes(attribute.String("peer", peer), attribute.String("zone", zone(peer)))
				for k := range kinds {
					to.Observe(s.bytes[k].Load(), where, metric.WithAttributes(attribute.String("kind", kindNames[k])))
				}
			}
			return nil
		}))
	if err != nil {
		return fmt.Errorf("make metric: %w", err)
	}
	return nil
}

// Zone is where another replica is; "" where that is this node's own zone, or nobody knows.
func (l *Layer) Zone(peer string) string { return l.port.o.Zone(nameOf(peer)) }

// Packer is for what goes to other zones.
func (l *Layer) Packer() *pack.Packer { return l.port.packer }

// count has what goes out on the connection from now on counted for its member.
func (h *held) count(s *sent, k kind) {
	h.kind.Store(uint32(k))
	h.sent.Store(s)
}

// Write implements net.Conn.
func (h *held) Write(b []byte) (int, error) {
	n, err := h.Conn.Write(b)
	if s := h.sent.Load(); s != nil && n > 0 {
		s.add(kind(h.kind.Load()), int64(n))
	}
	return n, err
}

// Beats says whether what is written next on a connection for appends belongs to a
// heartbeat.
func (s *stream) Beats(yes bool) {
	k := ofAppends
	if yes {
		k = ofHeartbeats
	}
	s.below.kind.Store(uint32(k))
}
