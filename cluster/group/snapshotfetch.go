package group

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"quorumta/cluster/store/snapshot"
)

// A request is one byte for its kind, followed by:
//
//	'F'  the manifest; the response is a fetchProgress in JSON
//	'C'  ID (16 bytes), chunk number (4 bytes, big endian); the response is the chunk
//	'Z'  the same, between zones (see kindCompressedChunk)
const (
	kindFetch = 'F'
	kindChunk = 'C'

	chunkTimeout     = 30 * time.Second
	maxChunkAttempts = 3
	// fetchPollExpiry is how long a snapshot counts as wanted after the leader's last poll. It covers the polling
	// interval, and the time until Raft's main loop installs a completed download.
	fetchPollExpiry = 5 * time.Second
	// fetchRate limits downloads, in bytes per second, to leave disk bandwidth for mail.
	fetchRate = 64 << 20

	// maxManifestBytes is the maximum size of a manifest.
	maxManifestBytes = 16 << 20
)

// errChunkDamaged means that a chunk does not match its manifest.
var errChunkDamaged = errors.New("the snapshot data was damaged in transit")

// chunkStore is the storage for both sides of a chunked transfer. It must be safe for concurrent use.
type chunkStore interface {
	// Pin pins a view of the state that has applied at least index, and returns its manifest and the size of
	// its data. A view of at most maxUnchunkedBytes bytes is only measured, since no follower will fetch it.
	Pin(ctx context.Context, index uint64) (manifest []byte, size int64, err error)
	// Chunk returns chunk i of the view pinned under id.
	Chunk(id [16]byte, i int) ([]byte, error)
	// Resume starts the download that the manifest describes, or continues it where it stopped.
	Resume(manifest []byte) (id [16]byte, d chunkDownload, err error)
	// Adopt makes the completed download the data of a new snapshot.
	Adopt(sink raft.SnapshotSink, manifest []byte) error
}

// chunkDownload is a snapshot that is arriving in chunks. It is used by one goroutine.
type chunkDownload interface {
	// Next returns the next chunk to fetch; ok is false when the download is complete.
	Next() (i int, ok bool)
	// Add stores the next chunk. It returns snapshot.ErrInvalidTransfer if the chunk is corrupt.
	Add(chunk []byte) error
	// Finish makes the completed download durable.
	Finish() error
	// Close ends an incomplete download and keeps its chunks for Resume.
	Close() error
}

// fetchProgress is a follower's report on its download.
type fetchProgress struct {
	StoredChunks int    `json:"have"` // chunks
	Done         bool   `json:"done"`
	Error        string `json:"error,omitempty"` // why the download stopped; the next poll resumes it
}

// callFunc sends a request to a particular replica of the shard.
type callFunc func(ctx context.Context, request []byte) ([]byte, error)

// pollFetch tells a follower to fetch the snapshot that the manifest describes, and returns its progress.
func pollFetch(ctx context.Context, call callFunc, manifest []byte) (p fetchProgress, err error) {
	resp, err := call(ctx, append([]byte{kindFetch}, manifest...))
	if err == nil {
		err = json.Unmarshal(resp, &p)
	}
	return p, err
}

// snapshotFetcher downloads snapshots, one at a time because they share one file. It is safe for concurrent use.
type snapshotFetcher struct {
	chunks chunkStore

	mu             sync.Mutex // guards the rest
	manifestHash   [32]byte   // SHA-256 of the manifest
	status         fetchProgress
	lastPoll       time.Time // when the leader last polled this download
	running        bool
	installing     bool // the download is being turned into a snapshot
	cancel         context.CancelFunc
	installedCount int
}

// newSnapshotFetcher returns a Fetcher that stores its downloads in c.
func newSnapshotFetcher(c chunkStore) *snapshotFetcher {
	return &snapshotFetcher{chunks: c, lastPoll: time.Now()}
}

// serve handles a fetch or chunk request from another replica. call sends requests back to that replica, and
// start runs the download in the background.
func (f *snapshotFetcher) serve(request []byte, call callFunc, start func(func(context.Context)) bool) ([]byte, error) {
	if len(request) == 0 {
		return nil, errors.New("the snapshot transfer request is empty")
	}
	kind := request[0]
	body := request[1:]
	switch {
	case kind == kindFetch:
		if !snapshot.IsManifest(body) {
			return nil, errors.New("the snapshot transfer request has no manifest (list of chunks)")
		}
		return json.Marshal(f.fetch(bytes.Clone(body), call, start))
	case kind == kindChunk && len(body) == 20: // the ID of the pinned snapshot (16 bytes) and the chunk number (4)
		return f.chunks.Chunk([16]byte(body[:16]), int(binary.BigEndian.Uint32(body[16:])))
	}
	return nil, fmt.Errorf("another node sent a snapshot transfer request of unknown type %q", request[0])
}

// fetch starts or resumes a download and returns its progress. Two leaders, or two goroutines of one, may
// request different snapshots. The second then waits as long as the first keeps polling; otherwise each would
// cancel the other's download.
func (f *snapshotFetcher) fetch(manifest []byte, call callFunc, start func(func(context.Context)) bool) fetchProgress {
	hash := sha256.Sum256(manifest)
	now := time.Now()
	f.mu.Lock()
	defer f.mu.Unlock()
	stillPolled := (f.running || f.status.Done) && now.Sub(f.lastPoll) < fetchPollExpiry
	switch {
	case f.installing || (f.manifestHash != hash && stillPolled):
		return fetchProgress{}
	case f.manifestHash != hash && f.running:
		f.cancel() // abandoned; the next poll starts the new download
		return fetchProgress{}
	}
	f.lastPoll = now
	switch {
	case f.manifestHash == hash && (f.running || f.status.Done):
		return f.status
	case f.manifestHash == hash && f.status.Error != "":
		status := f.status // report the error once; the next poll resumes
		f.status.Error = ""
		return status
	}
	f.manifestHash = hash
	f.status = fetchProgress{}
	f.cancel = func() {}
	f.running = start(func(ctx context.Context) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		f.mu.Lock()
		f.cancel = cancel
		f.mu.Unlock()
		err := f.download(ctx, manifest, call)
		f.mu.Lock()
		defer f.mu.Unlock()
		f.running = false
		f.status.Done = err == nil
		if err != nil {
			f.status.Error = err.Error()
		}
	})
	return fetchProgress{}
}

// download fetches the missing chunks, no faster than fetchRate.
func (f *snapshotFetcher) download(ctx context.Context, manifest []byte, call callFunc) error {
	id, d, err := f.chunks.Resume(manifest)
	if err != nil {
		return err
	}
	start := time.Now()
	size := 0
	for {
		i, more := d.Next()
		f.setProgress(i)
		if !more {
			return d.Finish()
		}
		n, err := fetchChunk(ctx, d, id, i, call)
		if err != nil {
			return errors.Join(err, d.Close())
		}
		size += n
		select {
		case <-time.After(time.Duration(size)*time.Second/fetchRate - time.Since(start)):
		case <-ctx.Done():
			return errors.Join(ctx.Err(), d.Close())
		}
	}
}

// fetchChunk downloads and stores one chunk, and returns its size. It retries if the chunk arrives corrupted.
func fetchChunk(ctx context.Context, d chunkDownload, id [16]byte, i int, call callFunc) (n int, err error) {
	request := binary.BigEndian.AppendUint32(append([]byte{kindChunk}, id[:]...), uint32(i))
	for range maxChunkAttempts {
		chunkCtx, cancel := context.WithTimeout(ctx, chunkTimeout)
		chunk, err := call(chunkCtx, request)
		cancel()
		if err != nil {
			return 0, fmt.Errorf("cannot fetch snapshot chunk %d: %w", i, err)
		}
		err = d.Add(chunk)
		if !errors.Is(err, snapshot.ErrInvalidTransfer) {
			return len(chunk), err
		}
	}
	return 0, fmt.Errorf("cannot fetch snapshot chunk %d: %w", i, errChunkDamaged)
}

// setProgress records how many chunks have been downloaded.
func (f *snapshotFetcher) setProgress(storedChunks int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.status.StoredChunks = storedChunks
}

// installDownload calls use to turn the completed download of the manifest into a snapshot. Nothing else is fetched
// during the call, and a download can be taken only once.
func (f *snapshotFetcher) installDownload(manifest []byte, use func() error) error {
	f.mu.Lock()
	if f.manifestHash != sha256.Sum256(manifest) || !f.status.Done || f.installing {
		f.mu.Unlock()
		return errors.New("cannot install the shard's snapshot: this node has not finished downloading it, or is already installing it")
	}
	f.status = fetchProgress{}
	f.installing = true
	f.mu.Unlock()
	err := use()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.installing = false
	if err == nil {
		f.installedCount++
	}
	return err
}

// Discard calls remove to delete an abandoned download if no leader has asked about it for
// the given time. Nothing is fetched during the call.
func (f *snapshotFetcher) Discard(idleFor time.Duration, remove func() error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.running || f.installing || time.Since(f.lastPoll) < idleFor {
		return nil
	}
	f.status = fetchProgress{}
	return remove()
}

// InstalledCount returns how many downloaded snapshots have been installed.
func (f *snapshotFetcher) InstalledCount() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.installedCount
}
