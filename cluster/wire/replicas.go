package wire

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"quorumta/cluster/control"
	"quorumta/internal/rpc"
)

// replicaMethod is the RPC that carries requests between the replicas of a shard, outside Raft. A request
// starts with:
//
//	shard   2 bytes, big endian
//	length  2 bytes
//	to      the recipient's Raft ID
const replicaMethod rpc.Method[rpc.Raw, rpc.Raw] = "cluster.replica"

// minChunkBytes is the size from which a response is counted as a snapshot chunk. Other responses are short.
const minChunkBytes = 1 << 10

// Serve sets the handler for requests from the shard's other replicas. Its from argument is a Raft ID, whose
// incarnation is not authenticated. Its context is canceled when the layer closes.
func (l *Layer) Serve(h Handler) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.serve = h
}

// Call sends a request to the shard's replica on another node. It returns the same errors as Port.Call, and a
// *CallError if that replica is not open.
func (l *Layer) Call(ctx context.Context, peer string, request []byte) ([]byte, error) {
	b := binary.BigEndian.AppendUint16(nil, l.shard)
	b = binary.BigEndian.AppendUint16(b, uint16(len(peer)))
	return replicaMethod.Call(ctx, l.port.Call, control.NameOf(peer), append(append(b, peer...), request...))
}

// serveReplica passes a request to the handler of the replica that it addresses.
func (p *Port) serveReplica(ctx context.Context, b rpc.Raw) (rpc.Raw, error) {
	// The request starts with the shard (2 bytes), the length of the recipient's Raft ID (2) and that ID.
	if len(b) < 4 || len(b)-4 < int(binary.BigEndian.Uint16(b[2:])) {
		return nil, errors.New("the request from another node is truncated")
	}
	shard := binary.BigEndian.Uint16(b)
	length := int(binary.BigEndian.Uint16(b[2:]))
	to := string(b[4 : 4+length])
	request := b[4+length:]
	if to != p.o.Self {
		return nil, fmt.Errorf("the request is addressed to node %s, but this node is %s", to, p.o.Self)
	}
	p.mu.Lock()
	l := p.layers[shard]
	p.mu.Unlock()
	if l == nil {
		return nil, fmt.Errorf("this node's replica of shard %d is not running", shard)
	}
	l.mu.Lock()
	serve := l.serve
	l.mu.Unlock()
	if serve == nil {
		return nil, fmt.Errorf("this node's replica of shard %d is not running", shard)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(l.ctx, cancel)()
	resp, err := serve(ctx, CallerID(ctx), request)
	if s := p.traffic.forPeer(control.NameOf(CallerID(ctx))); s != nil && len(resp) >= minChunkBytes {
		s.pendingChunkBytes.Add(int64(len(resp)))
	}
	return resp, err
}
