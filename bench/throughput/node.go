package throughput

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
)

// BaselineNode is one of the three processes.
type BaselineNode struct {
	// SMTP and Link are the listen addresses for mail and replication. Others are the Link addresses of the
	// other nodes.
	SMTP, Link string
	Others     []string
	// Log is the path of the journal.
	Log string
	// Hop is the next hop. If it is empty, mail is discarded.
	Hop string
}

// baselineMessage holds the envelope commands and the content, including the final dot, exactly as received.
type baselineMessage struct {
	envelope []byte
	content  []byte
	synced   atomic.Int32
	quorum   chan struct{} // closed when two journals have synced it
}

// markSynced records that one more journal has synced the message.
func (m *baselineMessage) markSynced() {
	if m.synced.Add(1) == 2 {
		close(m.quorum)
	}
}

// Run serves until ctx is done or an error occurs.
func (n BaselineNode) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	log, err := openAppendLog(n.Log)
	if err != nil {
		return err
	}
	links, err := net.Listen("tcp", n.Link)
	if err != nil {
		return err
	}
	mail, err := net.Listen("tcp", n.SMTP)
	if err != nil {
		return errors.Join(err, links.Close())
	}
	defer context.AfterFunc(ctx, func() {
		_ = links.Close()
		_ = mail.Close()
	})()
	var wg sync.WaitGroup
	defer wg.Wait()
	start := func(f func() error) {
		wg.Go(func() {
			if err := f(); err != nil {
				cancel(err)
			}
		})
	}
	start(func() error { return log.run(ctx) })
	start(func() error { return acceptLoop(links, func(nc net.Conn) { followLink(ctx, nc, log) }) })
	s := &baselineServer{log: log, out: make(chan *baselineMessage, maxPending)}
	for _, address := range n.Others {
		l := newReplicationLink(address)
		s.links = append(s.links, l)
		start(func() error { return l.run(ctx) })
	}
	for range deliverers {
		start(func() error { return forwardMessages(ctx, n.Hop, s.out) })
	}
	start(func() error { return acceptLoop(mail, func(nc net.Conn) { s.serve(ctx, nc) }) })
	<-ctx.Done()
	if err := context.Cause(ctx); !errors.Is(err, context.Canceled) {
		return err
	}
	return nil
}

// acceptLoop calls serve in a goroutine for each connection until the listener is closed, and waits for them.
func acceptLoop(l net.Listener, serve func(net.Conn)) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	for {
		nc, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return nil
		}
		if err != nil {
			return err
		}
		wg.Go(func() { serve(nc) })
	}
}
