package query

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"quorumta/internal/rpc"
	"quorumta/mail"
	"quorumta/queue/state"
)

const (
	callRead rpc.Method[readRequest, readerHandle] = "queue.read"
	callNext rpc.Method[readerHandle, recordChunk] = "queue.next"
	// maxReaders is the number of concurrent history readers that this node runs for other nodes.
	maxReaders = 64
	// readerIdleTimeout is how long a reader stays open without a request. It must be short, because the
	// reader's snapshot pins memory and files.
	readerIdleTimeout = 15 * time.Second
	// pollTimeout is how long callNext waits for new records.
	pollTimeout = 2 * time.Second
	// maxChunkRecords and maxChunkBytes limit the size of one response.
	maxChunkRecords = 512
	maxChunkBytes   = 1 << 20
)

// readRequest describes a read of a shard's history. A node without a replica sends it to another node.
type readRequest struct {
	Shard  uint16         `json:"shard"`
	ID     mail.MessageID `json:"id,omitempty"`
	Follow bool           `json:"follow,omitempty"`
	// SkipHistory skips the existing history. Nodes older than format version 7 ignore it.
	SkipHistory bool `json:"new,omitempty"`
}

// readerHandle identifies a reader on the node that runs it.
type readerHandle struct {
	Number uint64 `json:"number"`
}

// recordChunk is a batch of records from a reader, each encoded by encodeRecord.
type recordChunk struct {
	Records [][]byte `json:"records"`
	// HistoryDone is set once the existing history has been sent. Later records are new.
	HistoryDone bool `json:"told,omitempty"`
	// Error is the error that ended the reader, or "" if more may follow.
	Error string `json:"failed,omitempty"`
}

// readerTable tracks the readers that this node runs for other nodes.
type readerTable struct {
	mu         sync.Mutex
	lastNumber uint64
	open       map[uint64]chan recordChunk
}

// begin registers a reader and returns its number and channel. It returns false if maxReaders are open.
func (r *readerTable) begin() (uint64, chan recordChunk, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.open) >= maxReaders {
		return 0, nil, false
	}
	if r.open == nil {
		r.open = map[uint64]chan recordChunk{}
	}
	r.lastNumber++
	chunks := make(chan recordChunk)
	r.open[r.lastNumber] = chunks
	return r.lastNumber, chunks, true
}

// get returns the channel of a reader, or nil if it is not open.
func (r *readerTable) get(number uint64) chan recordChunk {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.open[number]
}

// end closes a reader's channel and unregisters it.
func (r *readerTable) end(number uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	close(r.open[number])
	delete(r.open, number)
}

// serveRead starts a reader on this node's replica and returns its ticket.
func (client *Client) serveRead(_ context.Context, r readRequest) (readerHandle, error) {
	if !client.hasReplica(r.Shard) {
		return readerHandle{}, fmt.Errorf("this node has no replica of shard %d", r.Shard)
	}
	number, chunks, ok := client.readers.begin()
	if !ok {
		return readerHandle{}, errors.New("too many message history queries are running on this node; try again later")
	}
	s := client.openLocal(r)
	running := client.o.Spawn(func(ctx context.Context) {
		defer client.readers.end(number)
		defer s.close()
		(&chunkSender{ctx: ctx, chunks: chunks}).run(s, r.Follow)
	})
	if !running {
		s.close()
		client.readers.end(number)
		return readerHandle{}, errors.New("this node is shutting down")
	}
	return readerHandle{number}, nil
}

// chunkSender streams records to another node. It runs in its own goroutine.
type chunkSender struct {
	ctx    context.Context
	chunks chan<- recordChunk
	next   recordChunk
	bytes  int
}

// run sends the history of s and, if follow is set, new records, until an error occurs or the client stops
// polling.
func (cs *chunkSender) run(s recordSource, follow bool) {
	more, err := s.history(cs.ctx, func(rec state.Record) bool {
		cs.add(rec)
		return (len(cs.next.Records) < maxChunkRecords && cs.bytes < maxChunkBytes) || cs.flush()
	})
	if !more {
		return // the client stopped polling
	}
	if errors.Is(err, ErrIncomplete) && !cs.flush() {
		return
	}
	cs.next.HistoryDone = err == nil
	for err == nil && cs.flush() && follow {
		var batch []state.Record
		batch, err = cs.wait(s)
		for records := range slices.Chunk(batch, maxChunkRecords) {
			for _, rec := range records {
				cs.add(rec)
			}
			if len(records) == maxChunkRecords && !cs.flush() {
				return
			}
		}
	}
	if err != nil {
		cs.next.Error = err.Error()
		cs.flush()
	}
}

// wait returns new records, or none after pollTimeout.
func (cs *chunkSender) wait(s recordSource) ([]state.Record, error) {
	ctx, cancel := context.WithTimeout(cs.ctx, pollTimeout)
	defer cancel()
	batch, err := s.next(ctx)
	if errors.Is(err, context.DeadlineExceeded) {
		err = nil
	}
	return batch, err
}

// add appends rec to the pending chunk.
func (cs *chunkSender) add(rec state.Record) {
	row := encodeRecord(rec)
	cs.next.Records = append(cs.next.Records, row)
	cs.bytes += len(row)
}

// flush hands the pending chunk to the client's next poll. It returns false if none arrives within
// readerIdleTimeout or the node stops.
func (cs *chunkSender) flush() bool {
	idle := time.NewTimer(readerIdleTimeout)
	defer idle.Stop()
	select {
	case cs.chunks <- cs.next:
		cs.next = recordChunk{}
		cs.bytes = 0
		return true
	case <-idle.C:
	case <-cs.ctx.Done():
	}
	return false
}

// serveNext waits for and returns the next chunk of a reader.
func (client *Client) serveNext(ctx context.Context, t readerHandle) (recordChunk, error) {
	chunks := client.readers.get(t.Number)
	if chunks == nil {
		return recordChunk{}, errReaderClosed
	}
	select {
	case l, ok := <-chunks:
		if !ok {
			return recordChunk{}, errReaderClosed
		}
		return l, nil
	case <-ctx.Done():
		return recordChunk{}, ctx.Err()
	}
}

// errReaderClosed means that a reader has ended, for example because it was idle or its node stopped.
var errReaderClosed = errors.New("the message history query has already been closed")

// remoteSource is a source that another node reads on this node's behalf.
type remoteSource struct {
	client      *Client
	node        string
	handle      readerHandle
	historyDone bool
}

// openRemote starts a reader on another node: the leader if it is reachable, otherwise any node with a
// replica.
func (client *Client) openRemote(ctx context.Context, r readRequest) (recordSource, error) {
	err := errors.New("no other node is available to answer the query")
	for _, node := range client.o.Members.Holders(r.Shard) {
		var t readerHandle
		t, err = queryNode(ctx, client, node, callRead, r)
		if err == nil {
			return &remoteSource{client: client, node: node, handle: t}, nil
		}
	}
	return nil, fmt.Errorf("this node has no replica of the shard, and no other node can provide its message history: %w", err)
}

// history calls f for each record of the existing history. It returns false if f does or an error occurs.
func (r *remoteSource) history(ctx context.Context, f func(state.Record) bool) (bool, error) {
	for !r.historyDone {
		records, err := r.next(ctx)
		if err != nil {
			return false, err
		}
		for _, rec := range records {
			if !f(rec) {
				return false, nil
			}
		}
	}
	return true, nil
}

// next fetches and decodes the next chunk from the other node.
func (r *remoteSource) next(ctx context.Context) ([]state.Record, error) {
	ctx, cancel := context.WithTimeout(ctx, readerIdleTimeout)
	defer cancel()
	l, err := callNext.Call(ctx, r.client.o.Members.Call, r.node, r.handle)
	if err != nil {
		return nil, fmt.Errorf("node %s stopped serving the history; try again: %w", r.node, err)
	}
	if l.Error != "" {
		return nil, fmt.Errorf("%s: %s", r.node, l.Error)
	}
	records := make([]state.Record, len(l.Records))
	for i, b := range l.Records {
		records[i], err = decodeRecord(b)
		if err != nil {
			return nil, err
		}
	}
	r.historyDone = r.historyDone || l.HistoryDone
	return records, nil
}

// close does nothing. The other node closes idle readers itself.
func (r *remoteSource) close() {}
