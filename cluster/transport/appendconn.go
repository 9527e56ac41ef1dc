package transport

import (
	"bufio"
	"errors"
	"io"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// sendBuffer is the size of a connection's write buffer. Larger data is written without copying.
	sendBuffer = 64 << 10
	// maxIdle limits the idle connections per peer in each pool.
	maxIdle = 3
)

// appendConn is a connection that carries appends in one direction and their responses, in the same order, in the
// other.
type appendConn struct {
	net.Conn
	out     *bufio.Writer // only on the leader's side; responses are short
	head    []byte        // buffer reused for outgoing frames
	encoder frameEncoder  // only on the leader's side
}

// exchange sends an append and waits for the response. remoteErr is the error that the peer returned. After err,
// the connection is unusable.
func (l *appendConn) exchange(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (remoteErr, err error) {
	size := 0
	for _, e := range args.Entries {
		size += len(e.Data)
	}
	_ = l.SetDeadline(time.Now().Add(exchangeTimeout(size)))
	if err := l.send(args); err != nil {
		return nil, err
	}
	frame, err := readFrame(l)
	if err != nil {
		return nil, err
	}
	return decodeResponse(frame, resp)
}

// send writes an append without waiting for the response.
func (l *appendConn) send(args *raft.AppendEntriesRequest) error {
	l.classifyTraffic(isHeartbeat(args))
	if frame := l.encoder.encode(args); frame != nil {
		_, err := l.Write(frame)
		return err
	}
	l.head = encodeRequest(l.head, args)
	_, _ = l.out.Write(l.head) // Flush reports any error
	for _, e := range args.Entries {
		_, _ = l.out.Write(e.Data)
	}
	return l.out.Flush()
}

// reply writes the response to an append.
func (l *appendConn) reply(response raft.RPCResponse) error {
	l.head = encodeResponse(l.head, response)
	_, err := l.Write(l.head)
	return err
}

// connPool holds idle append connections.
type connPool struct {
	mu   sync.Mutex // guards idle
	idle map[raft.ServerAddress][]*appendConn
}

// take removes and returns an idle connection to the peer, or returns nil.
func (l *connPool) take(peer raft.ServerAddress) *appendConn {
	l.mu.Lock()
	defer l.mu.Unlock()
	idle := l.idle[peer]
	if len(idle) == 0 {
		return nil
	}
	last := idle[len(idle)-1]
	l.idle[peer] = idle[:len(idle)-1]
	return last
}

// put returns a connection to the pool, or closes it if the pool is full.
func (l *connPool) put(peer raft.ServerAddress, conn *appendConn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.idle[peer]) == maxIdle {
		_ = conn.Close()
		return
	}
	if l.idle == nil {
		l.idle = map[raft.ServerAddress][]*appendConn{}
	}
	l.idle[peer] = append(l.idle[peer], conn)
}

// close closes all idle connections.
func (l *connPool) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, idle := range l.idle {
		for _, conn := range idle {
			_ = conn.Close()
		}
	}
	l.idle = nil
}

// CloseStreams closes the connections that are not in use.
func (t *Transport) CloseStreams() {
	t.links.close()
	t.heartbeats.links.close()
	t.NetworkTransport.CloseStreams()
}

// exchange sends an append over a pooled connection and waits for the response.
func (t *Transport) exchange(pool *connPool, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	return retryIfStale(func() error {
		l, err := t.connect(pool, target, ExchangeTimeout)
		if err != nil {
			return err
		}
		remoteErr, err := l.exchange(args, resp)
		if err != nil {
			_ = l.Close()
			return err
		}
		pool.put(target, l)
		return remoteErr
	})
}

// retryIfStale calls exchange, and retries it while it fails on a connection that the peer has closed. Idle
// connections outlive a restart of the peer, and a transfer or vote that failed for that reason would cost an
// election. exchange must be safe to repeat.
func retryIfStale(exchange func() error) error {
	err := exchange()
	for range maxIdle {
		if !isConnClosed(err) {
			break
		}
		err = exchange()
	}
	return err
}

// isConnClosed reports whether err shows that an established connection was closed. A refused connection does
// not count.
func isConnClosed(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.ErrClosedPipe) ||
		errors.Is(err, net.ErrClosed) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}
