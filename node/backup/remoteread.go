package backup

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"quorumta/cluster/store/backup"
	"quorumta/internal/rpc"
)

// A node that makes a backup reads the shards of other leaders by RPC:
//
//	archive.lend   JSON {shard} → JSON {id, size}
//	archive.read   id 26 · offset 8, big endian → bytes from there, none at the end
//
// Reads must be sequential, but the last one can be repeated.
const (
	methodOpen rpc.Method[openRequest, openResponse] = "archive.lend"
	methodRead rpc.Method[rpc.Raw, rpc.Raw]          = "archive.read"

	exportIDBytes = 26 // length of rand.Text

	// chunkBytes is the maximum size of one response, in bytes.
	chunkBytes = 1 << 20
	// callTimeout limits one RPC.
	callTimeout = 30 * time.Second
	// idleTimeout closes a snapshot that is not being read.
	idleTimeout = 2 * time.Minute
	// maxExports limits the open snapshots, since each prevents deleted data from being freed.
	maxExports = 8
)

// exports holds the snapshots that other nodes are reading.
type exports struct {
	mu     sync.Mutex // guards the rest
	open   map[string]*export
	closed bool
}

// export is one snapshot, streamed through a pipe.
type export struct {
	mu        sync.Mutex // guards the rest
	pipe      *io.PipeReader
	offset    int64  // offset after last
	lastChunk []byte // the most recent response
	idleTimer *time.Timer
}

type openRequest struct {
	Shard uint16 `json:"shard"`
}

type openResponse struct {
	ID   string `json:"id"`
	Size int64  `json:"size"`
}

// handleOpen pins a shard that this node leads for another node, and returns its ID and size.
func (a *Service) handleOpen(ctx context.Context, r openRequest) (openResponse, error) {
	view, done, err := a.pin(ctx, r.Shard)
	if err != nil {
		return openResponse{}, err
	}
	size, err := view.Size()
	if err != nil {
		done()
		return openResponse{}, err
	}
	handle, err := a.exports.add(view, size, done)
	if err != nil {
		done()
	}
	return handle, err
}

// add registers a snapshot and starts streaming it. done is called when the stream ends.
func (e *exports) add(view backup.Source, size int64, done func()) (openResponse, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.closed {
		return openResponse{}, errClosed
	}
	if len(e.open) >= maxExports {
		return openResponse{}, fmt.Errorf("%d backups are already running; try again later", maxExports)
	}
	r, w := io.Pipe()
	go func() {
		defer done()
		_, err := view.WriteTo(w)
		_ = w.CloseWithError(err) // never fails
	}()
	id := rand.Text()
	e.open[id] = &export{pipe: r, idleTimer: time.AfterFunc(idleTimeout, func() { e.release(id) })}
	return openResponse{id, size}, nil
}

// release closes the snapshot with the given ID.
func (e *exports) release(id string) {
	e.mu.Lock()
	l := e.open[id]
	delete(e.open, id)
	e.mu.Unlock()
	if l != nil {
		l.idleTimer.Stop()
		_ = l.pipe.CloseWithError(errors.New("the node that requested the backup has disconnected")) // never fails
	}
}

// releaseAll closes all snapshots and rejects new ones.
func (e *exports) releaseAll() {
	e.mu.Lock()
	e.closed = true
	ids := slices.Collect(maps.Keys(e.open))
	e.mu.Unlock()
	for _, id := range ids {
		e.release(id)
	}
}

// handleRead returns the next chunk of a snapshot, and releases it at the end or on error.
func (a *Service) handleRead(_ context.Context, body rpc.Raw) (rpc.Raw, error) {
	if len(body) != exportIDBytes+8 {
		return nil, errors.New("internal error: another node sent a backup request of the wrong length")
	}
	id := string(body[:exportIDBytes])
	offset := int64(binary.BigEndian.Uint64(body[exportIDBytes:]))
	a.exports.mu.Lock()
	l := a.exports.open[id]
	a.exports.mu.Unlock()
	if l == nil {
		return nil, errors.New("the shard's snapshot for this backup has expired; start the backup again")
	}
	part, err := l.readAt(offset)
	if err != nil || len(part) == 0 {
		a.exports.release(id)
	}
	return part, err
}

// readAt returns the chunk at offset, which must be the next or the previous one. It is empty at the end.
func (l *export) readAt(offset int64) ([]byte, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.idleTimer.Reset(idleTimeout)
	switch offset {
	case l.offset - int64(len(l.lastChunk)):
		if len(l.lastChunk) > 0 {
			return l.lastChunk, nil // the response was lost
		}
	case l.offset: // the next chunk is read below
	default:
		return nil, fmt.Errorf("internal error: another node requested backup data out of order (offset %d instead of %d)", offset, l.offset)
	}
	part := make([]byte, chunkBytes)
	n, err := io.ReadFull(l.pipe, part)
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		return nil, err
	}
	l.lastChunk = part[:n]
	l.offset += int64(n)
	return l.lastChunk, nil
}

// remoteSnapshot is a backup.Source that reads a shard from another node.
type remoteSnapshot struct {
	service *Service
	ctx     context.Context // of the backup
	node    string
	handle  openResponse
}

// openRemoteSource pins a shard's snapshot on a remote leader.
func (a *Service) openRemoteSource(ctx context.Context, shard uint16, leader string) (*pinnedShard, error) {
	callCtx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	handle, err := methodOpen.Call(callCtx, a.node.Call, leader, openRequest{shard})
	if err != nil {
		return nil, err
	}
	b := remoteSnapshot{service: a, ctx: ctx, node: leader, handle: handle}
	if len(b.handle.ID) != exportIDBytes {
		return nil, fmt.Errorf("%s returned an invalid snapshot ID for the backup", leader)
	}
	return &pinnedShard{b, leader, func() {}}, nil // the leader releases it at its end or on timeout
}

// Size implements backup.Source.
func (s remoteSnapshot) Size() (int64, error) { return s.handle.Size, nil }

// WriteTo implements backup.Source.
func (s remoteSnapshot) WriteTo(w io.Writer) (int64, error) {
	var offset int64
	for offset < s.handle.Size {
		part, err := s.readChunk(offset)
		if err == nil && len(part) == 0 {
			err = io.ErrUnexpectedEOF
		}
		if err != nil {
			return offset, fmt.Errorf("cannot read backup data from %s: %w", s.node, err)
		}
		n, err := w.Write(part)
		offset += int64(n)
		if err != nil {
			return offset, err
		}
	}
	_, _ = s.readChunk(offset) // reading at the end releases the snapshot
	return offset, nil
}

// maxReadAttempts is the number of attempts per chunk.
const maxReadAttempts = 3

// readChunk fetches the chunk at offset, with retries.
func (s remoteSnapshot) readChunk(offset int64) (part []byte, err error) {
	request := binary.BigEndian.AppendUint64([]byte(s.handle.ID), uint64(offset))
	for range maxReadAttempts {
		ctx, cancel := context.WithTimeout(s.ctx, callTimeout)
		part, err = methodRead.Call(ctx, s.service.node.Call, s.node, request)
		cancel()
		if err == nil || s.ctx.Err() != nil {
			break
		}
	}
	return part, err
}
