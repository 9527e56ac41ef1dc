package transport

import (
	"io"
	"math"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// restoreRate is the minimum rate, in bytes per second, at which a follower is assumed to restore a snapshot.
const restoreRate = 4 << 20

// SnapshotPlaceholder is a request body that stands in for a snapshot that the follower has already fetched.
type SnapshotPlaceholder interface {
	io.Reader
	// SnapshotSize returns the size of that snapshot in bytes.
	SnapshotSize() int64
}

// InstallSnapshot implements raft.Transport. Raft backs off as it does for appends, so a repeated failure is
// delayed in the same way. data is closed before that, because it pins data that the state has deleted.
func (t *Transport) InstallSnapshot(
	id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader,
) error {
	t.contacts.recordTerm(args.Term)
	var body io.Reader
	err := t.o.Guard.BeforeSend(id, true)
	if err == nil {
		body, err = t.o.BeforeSnapshot(id, args, data)
	}
	if err == nil {
		err = t.checkMaySend(args.Term)
	}
	if err == nil {
		err = t.sendSnapshot(id, target, args, resp, body)
	}
	for _, r := range []io.Reader{body, data} {
		if c, ok := r.(io.Closer); ok {
			_ = c.Close()
		}
	}
	if err != nil {
		t.delayFailure(id, args.Term)
		return err
	}
	t.contacts.recordReply(id)
	return nil
}

// sendSnapshot sends a snapshot and waits for the response, which comes after the follower has restored it.
// For a manifest it sets the timeout from the snapshot's real size. Raft's transport would scale it by the
// bytes sent, give up too early, and cause a second download.
func (t *Transport) sendSnapshot(
	id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, body io.Reader,
) error {
	placeholder, ok := body.(SnapshotPlaceholder)
	if !ok {
		return t.NetworkTransport.InstallSnapshot(id, target, args, resp, body)
	}
	dials := &dialer{StreamLayer: t.o.Stream, done: make(chan struct{})}
	dials.close = sync.OnceFunc(func() { close(dials.done) })
	slowTransport := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Logger:  t.o.Log,
		Stream:  dials,
		MaxPool: 1,
		Timeout: restoreTimeout(placeholder.SnapshotSize()),
	})
	slowTransport.TimeoutScale = math.MaxInt // adds nothing for the manifest's length
	defer func() { _ = slowTransport.Close() }()
	return slowTransport.InstallSnapshot(id, target, args, resp, body)
}

// restoreTimeout returns how long a follower may take to restore a snapshot of the given size.
func restoreTimeout(size int64) time.Duration {
	return ExchangeTimeout + time.Duration(size/restoreRate)*time.Second
}

// dialer is a stream layer that only dials. Closing it leaves the underlying layer open.
type dialer struct {
	raft.StreamLayer
	done  chan struct{}
	close func()
}

// Accept implements net.Listener.
func (d *dialer) Accept() (net.Conn, error) {
	<-d.done
	return nil, net.ErrClosed
}

// Close implements net.Listener.
func (d *dialer) Close() error {
	d.close()
	return nil
}

// skipRedundantSnapshot acknowledges and discards a snapshot whose content this replica already has, and
// reports whether it did. Raft would install it and lose the later entries. Such a snapshot arrives when the
// leader has missed a response, or from a leader's goroutine that outlived the replica's removal and return
// within one term.
func (t *Transport) skipRedundantSnapshot(rpc raft.RPC) bool {
	req, ok := rpc.Command.(*raft.InstallSnapshotRequest)
	if !ok || req.Term != t.o.Term() || (req.LastLogIndex >= t.o.SnapshotIndex() && !t.o.HasEntry(req.LastLogIndex, req.LastLogTerm)) {
		return false
	}
	t.running.Go(func() {
		_, err := io.Copy(io.Discard, rpc.Reader)
		rpc.Respond(&raft.InstallSnapshotResponse{RPCHeader: t.header(), Term: req.Term, Success: err == nil}, err)
	})
	return true
}

// stripCompactedEntries removes the entries covered by this replica's snapshot from an append whose previous
// entry has been compacted. Raft would fail to find that entry and reject the append, however far back the
// leader went. The entries are committed, and the guard has compared them with the replica's history
// (PROTOCOL 5, 63).
func (t *Transport) stripCompactedEntries(rpc raft.RPC) raft.RPC {
	req, ok := rpc.Command.(*raft.AppendEntriesRequest)
	if !ok || (req.PrevLogEntry == 0 && len(req.Entries) == 0) {
		return rpc
	}
	end := t.o.SnapshotIndex()
	if end == 0 || req.PrevLogEntry > end || t.o.ReadEntry(req.PrevLogEntry, new(raft.Log)) == nil {
		return rpc
	}
	rest := *req
	rest.PrevLogEntry = 0
	rest.PrevLogTerm = 0
	rest.Entries = req.Entries[min(end-req.PrevLogEntry, uint64(len(req.Entries))):]
	if len(rest.Entries) == 0 {
		rest.LeaderCommitIndex = min(rest.LeaderCommitIndex, end) // the log beyond the snapshot has not been compared
	}
	rpc.Command = &rest
	return rpc
}
