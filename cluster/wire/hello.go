package wire

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"quorumta/cluster/control"
)

// hello is the first message on a Raft connection:
//
//	version  1 byte, 1; never 'P', which starts HTTP/2
//	length   2 bytes, big endian, at most 1,024
//	hello    JSON
//
// The response is a one-byte verdict.
type hello struct {
	Cluster string `json:"cluster"`
	Shard   uint16 `json:"shard"`
	// From and To are Raft IDs, name/incarnation.
	From string `json:"from"`
	To   string `json:"to"`
	// Appends is set if the connection carries only appends (see Layer.DialAppends).
	Appends bool `json:"appends,omitempty"`
}

const (
	helloVersion = 1
	helloLimit   = 1024
)

// verdict is the response to a hello. The values must never change.
type verdict byte

const (
	verdictAccepted     verdict = 0
	verdictWrongCluster verdict = 1
	verdictWrongNode    verdict = 2 // the sender or recipient is not the expected node
	verdictShardClosed  verdict = 3
)

// String describes the verdict for logs and metric labels.
func (v verdict) String() string {
	switch v {
	case verdictAccepted:
		return "welcome"
	case verdictWrongCluster:
		return "another cluster's id"
	case verdictWrongNode:
		return "another node or incarnation"
	case verdictShardClosed:
		return "shard not open"
	}
	return fmt.Sprintf("verdict %d", byte(v))
}

// explain describes the verdict for an error message.
func (v verdict) explain() string {
	switch v {
	case verdictWrongCluster:
		return "the two nodes belong to different clusters"
	case verdictWrongNode:
		return "one of the two nodes is not the member that the other expects; it may have just joined, or been removed or replaced"
	case verdictShardClosed:
		return "its replica of the shard is not running"
	}
	return v.String()
}

// writeHello encodes and writes a hello.
func writeHello(w io.Writer, h hello) error {
	body, err := json.Marshal(h)
	if err != nil {
		return err
	}
	frame := binary.BigEndian.AppendUint16([]byte{helloVersion}, uint16(len(body)))
	_, err = w.Write(append(frame, body...))
	return err
}

// readHello reads and decodes a hello.
func readHello(r io.Reader) (h hello, err error) {
	var head [3]byte // the version, and the length of the JSON body
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return h, err
	}
	size := binary.BigEndian.Uint16(head[1:])
	if head[0] != helloVersion || size > helloLimit {
		return h, errors.New("the other node sent a handshake with an unsupported version or length")
	}
	body := make([]byte, size)
	if _, err := io.ReadFull(r, body); err != nil {
		return h, err
	}
	return h, json.Unmarshal(body, &h)
}

// acceptRaftConn reads and checks a connection's hello, and passes the connection to the shard's layer. name
// is from the peer's certificate, or "" without TLS. underlying is the connection underneath TLS.
func (p *Port) acceptRaftConn(conn net.Conn, underlying *memberConn, name string) {
	h, err := readHello(conn)
	if err != nil {
		p.reject(conn, "bad hello", err)
		return
	}
	v, layer := p.checkHello(h, name)
	if v == verdictAccepted && !p.ensureOwner(underlying, control.NameOf(h.From)) {
		v = verdictWrongNode
	}
	if _, err := conn.Write([]byte{byte(v)}); err != nil || v != verdictAccepted {
		p.reject(conn, v.String(), err)
		return
	}
	_ = conn.SetDeadline(time.Time{})
	underlying.countAs(p.traffic.forPeer(control.NameOf(h.From)), kindElections)
	layer.addInbound(conn, underlying, h)
}

// ensureOwner assigns a connection without a certificate to the named member. It returns false if there is no
// such member.
func (p *Port) ensureOwner(underlying *memberConn, name string) bool {
	return underlying.cert != nil || p.members.assignOwner(underlying, control.Certificate{Name: name}, nil)
}

// checkHello returns the verdict on a hello and, if it is accepted, the shard's layer. name is from the peer's
// certificate, or "" without TLS.
func (p *Port) checkHello(h hello, name string) (verdict, *Layer) {
	from := control.NameOf(h.From)
	_, member := p.members.address(from)
	switch {
	case h.Cluster != p.o.Cluster:
		return verdictWrongCluster, nil
	case h.To != p.o.Self || !member || (name != "" && name != from):
		return verdictWrongNode, nil
	case !p.o.Replicates(from):
		return verdictShardClosed, nil // every version knows this verdict, and tries again
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if layer := p.layers[h.Shard]; layer != nil {
		return verdictAccepted, layer
	}
	return verdictShardClosed, nil
}

// sendHello sends a hello on a new connection, and returns an error unless the peer accepts it.
func sendHello(conn net.Conn, h hello) error {
	if err := writeHello(conn, h); err != nil {
		return err
	}
	var resp [1]byte
	if _, err := io.ReadFull(conn, resp[:]); err != nil {
		return err
	}
	if v := verdict(resp[0]); v != verdictAccepted {
		return fmt.Errorf("the other node refused the connection: %s", v.explain())
	}
	return nil
}
