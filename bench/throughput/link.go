package throughput

import (
	"bufio"
	"context"
	"encoding/binary"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// replicationLink replicates messages to one other process. On the wire, each message is a 4-byte length followed by its
// envelope and content. Each acknowledgment is the 8-byte count of this connection's synced messages.
type replicationLink struct {
	address string
	wake    chan struct{}

	mu           sync.Mutex
	waiting      []*baselineMessage // not yet sent
	sent         []*baselineMessage // not yet acknowledged
	acknowledged uint64             // number acknowledged
}

func newReplicationLink(address string) *replicationLink {
	return &replicationLink{address: address, wake: make(chan struct{}, 1)}
}

// send queues m for replication without blocking.
func (l *replicationLink) send(m *baselineMessage) {
	l.mu.Lock()
	l.waiting = append(l.waiting, m)
	l.mu.Unlock()
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// run connects, waiting for the peer to start, and sends queued messages until ctx is done. It does not
// reconnect: a broken connection stops the node.
func (l *replicationLink) run(ctx context.Context) error {
	nc, err := dialWithRetry(ctx, l.address)
	if err != nil {
		return err
	}
	defer nc.Close()
	defer context.AfterFunc(ctx, func() { nc.Close() })()
	var wg sync.WaitGroup
	defer wg.Wait()
	defer nc.Close()
	wg.Go(func() { l.readAcks(nc) })
	var lengths []byte
	for {
		select {
		case <-l.wake:
		case <-ctx.Done():
			return nil
		}
		l.mu.Lock()
		batch := l.waiting
		l.waiting = nil
		l.sent = append(l.sent, batch...)
		l.mu.Unlock()
		lengths = lengths[:0]
		for _, m := range batch {
			lengths = binary.BigEndian.AppendUint32(lengths, uint32(len(m.envelope)+len(m.content)))
		}
		var buffers net.Buffers
		for i, m := range batch {
			buffers = append(buffers, lengths[4*i:4*i+4], m.envelope, m.content)
		}
		if _, err := buffers.WriteTo(nc); err != nil {
			return preferContextError(ctx, err)
		}
	}
}

// readAcks reads acknowledgments and marks the corresponding messages as synced.
func (l *replicationLink) readAcks(r io.Reader) {
	var b [8]byte
	for {
		if _, err := io.ReadFull(r, b[:]); err != nil {
			return
		}
		n := binary.BigEndian.Uint64(b[:])
		l.mu.Lock()
		done := l.sent[:n-l.acknowledged]
		l.sent = l.sent[n-l.acknowledged:]
		l.acknowledged = n
		l.mu.Unlock()
		for _, m := range done {
			m.markSynced()
		}
	}
}

// followLink appends the messages received from another process to log and acknowledges them once they are synced.
// Each message has a 4-byte length prefix, and an acknowledgment is the 8-byte count of all messages synced so far.
func followLink(ctx context.Context, nc net.Conn, log *appendLog) {
	defer nc.Close()
	defer context.AfterFunc(ctx, func() { nc.Close() })()
	var synced atomic.Uint64
	wake := make(chan struct{}, 1)
	ended := make(chan struct{})
	var wg sync.WaitGroup
	defer wg.Wait()
	defer close(ended)
	wg.Go(func() {
		for {
			select {
			case <-wake:
			case <-ended:
				return
			}
			var b [8]byte
			binary.BigEndian.PutUint64(b[:], synced.Load())
			if _, err := nc.Write(b[:]); err != nil {
				return
			}
		}
	})
	r := bufio.NewReaderSize(nc, 64<<10)
	for {
		var length [4]byte
		if _, err := io.ReadFull(r, length[:]); err != nil {
			return
		}
		content := make([]byte, binary.BigEndian.Uint32(length[:]))
		if _, err := io.ReadFull(r, content); err != nil {
			return
		}
		log.append(logEntry{pieces: [2][]byte{content}, synced: func() {
			synced.Add(1)
			select {
			case wake <- struct{}{}:
			default:
			}
		}})
	}
}

// dialWithRetry connects to address, retrying until it succeeds or ctx is done.
func dialWithRetry(ctx context.Context, address string) (net.Conn, error) {
	var d net.Dialer
	for {
		nc, err := d.DialContext(ctx, "tcp", address)
		if err == nil {
			return nc, nil
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
			return nil, preferContextError(ctx, err)
		}
	}
}

// preferContextError returns ctx.Err() if ctx is done, since that caused err. Otherwise it returns err.
func preferContextError(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return err
}
