package group

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"quorumta/cluster/store"
	"quorumta/cluster/store/snapshot"
)

// sender serves the chunks of a pinned state of several megabytes.
type sender struct {
	pins     *snapshot.Pins
	manifest *snapshot.Manifest
	stream   []byte

	mu     sync.Mutex // guards the rest
	asked  int
	fails  int // the number of the request that fails; 0 for none
	damage int // the number of the request that returns a corrupt chunk
}

func newSender(t *testing.T) *sender {
	t.Helper()
	st, err := store.Open(store.Options{
		Dir: "d", FS: vfs.NewMem(), MemoryBytes: 8 << 20, Log: slog.New(slog.DiscardHandler), OnFatal: func(err error) { t.Error(err) },
	})
	if err != nil {
		t.Fatal(err)
	}
	state, err := st.State(1, "c")
	if err != nil {
		t.Fatal(err)
	}
	u := state.Update()
	for i := range 40 {
		u.Set(fmt.Appendf(nil, "%03d", i), bytes.Repeat([]byte{byte(i)}, 200<<10))
	}
	u.Commit(9, 2, [32]byte{1})
	view := state.View()
	var stream bytes.Buffer
	if _, err := view.WriteTo(&stream); err != nil {
		t.Fatal(err)
	}
	view.Close()
	s := &sender{pins: snapshot.NewPins(), stream: stream.Bytes()}
	s.manifest, err = s.pins.Pin(t.Context(), 1, 9, 0, func() snapshot.PinnableView { return state.View() })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		s.pins.Close()
		if err := st.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

// another returns a sender with the same state under a different manifest.
func (s *sender) another(t *testing.T) *sender {
	t.Helper()
	m := *s.manifest
	m.ID[0] ^= 1
	return &sender{pins: s.pins, manifest: &m, stream: s.stream}
}

// testChunks implements chunkStore with package snapshot.
type testChunks struct {
	pins *snapshot.Pins
	fs   vfs.FS
}

func (testChunks) Pin(context.Context, uint64) ([]byte, int64, error) {
	return nil, 0, errors.ErrUnsupported
}

func (r testChunks) Chunk(id [16]byte, i int) ([]byte, error) { return r.pins.Chunk(1, id, i) }

func (r testChunks) Resume(manifest []byte) (id [16]byte, d chunkDownload, err error) {
	m, err := snapshot.DecodeManifest(manifest)
	if err != nil {
		return id, nil, err
	}
	down, err := snapshot.ResumeDownload(r.fs, "in", m)
	return m.ID, down, err
}

func (testChunks) Adopt(raft.SnapshotSink, []byte) error { return errors.ErrUnsupported }

// call serves the receiver's chunk requests, and injects the configured faults.
func (s *sender) call(_ context.Context, request []byte) ([]byte, error) {
	s.mu.Lock()
	s.asked++
	n := s.asked
	s.mu.Unlock()
	if n == s.fails {
		return nil, errors.New("the line is cut")
	}
	chunk, err := newSnapshotFetcher(testChunks{pins: s.pins}).serve(request, nil, nil)
	if n == s.damage {
		chunk[0] ^= 1
	}
	return chunk, err
}

// encoded returns the encoded manifest.
func (s *sender) encoded(t *testing.T) []byte {
	t.Helper()
	b, err := s.manifest.Encode()
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// receive polls a fetcher until its download completes or fails.
func (s *sender) receive(t *testing.T, f *snapshotFetcher) fetchProgress {
	t.Helper()
	encoded := s.encoded(t)
	var running sync.WaitGroup
	start := func(run func(context.Context)) bool {
		running.Go(func() { run(t.Context()) })
		return true
	}
	for {
		resp, err := f.serve(append([]byte{kindFetch}, encoded...), s.call, start)
		if err != nil {
			t.Fatal(err)
		}
		var at fetchProgress
		if err := json.Unmarshal(resp, &at); err != nil {
			t.Fatal(err)
		}
		if at.Done || at.Error != "" {
			return at
		}
		running.Wait()
	}
}

func (s *sender) arrived(t *testing.T, fs vfs.FS) {
	t.Helper()
	file, err := fs.Open("in")
	if err != nil {
		t.Fatal(err)
	}
	got, err := io.ReadAll(file)
	if err := errors.Join(err, file.Close()); err != nil || !bytes.Equal(got, s.stream) {
		t.Errorf("downloaded %d bytes, want the %d bytes of the stream; error: %v", len(got), len(s.stream), err)
	}
}

// An interrupted download resumes where it stopped, even after a restart of the receiver. A corrupt chunk is
// fetched again.
func TestInterruptedDownloadResumes(t *testing.T) {
	s, fs := newSender(t), vfs.NewMem()
	chunks := len(s.manifest.Chunks)
	if chunks < 5 {
		t.Fatalf("the state has %d chunks, want at least 5", chunks)
	}
	s.fails, s.damage = 4, 2
	f := newSnapshotFetcher(testChunks{fs: fs})
	if at := s.receive(t, f); at.Done || at.Error == "" || at.StoredChunks != 2 {
		t.Fatalf("progress after the interruption = %+v, want an error after 2 chunks", at)
	}
	use := func() error { return nil }
	if f.installDownload(s.encoded(t), use) == nil {
		t.Error("take() of a partial download succeeded, want an error")
	}
	f = newSnapshotFetcher(testChunks{fs: fs}) // the receiver has restarted
	if at := s.receive(t, f); !at.Done || at.StoredChunks != chunks {
		t.Fatalf("progress after resuming = %+v, want all chunks", at)
	}
	s.arrived(t, fs)
	if s.asked != chunks+2 {
		t.Errorf("%d chunks were requested, want %d plus 2 retries", s.asked, chunks)
	}
	if f.installDownload([]byte("QTSM"), use) == nil || f.installDownload(s.encoded(t), use) != nil || f.installDownload(s.encoded(t), use) == nil {
		t.Error("take() must succeed exactly once, and only for the right manifest")
	}
}

// Malformed requests return errors.
func TestMalformedRequestsAreRejected(t *testing.T) {
	s := newSender(t)
	for _, request := range [][]byte{nil, {'X'}, {kindFetch}, {kindFetch, 1, 2}, {kindChunk}, append([]byte{kindChunk}, make([]byte, 20)...)} {
		if resp, err := newSnapshotFetcher(testChunks{s.pins, vfs.NewMem()}).serve(request, nil, nil); err == nil {
			t.Errorf("serve(%q) = %q, want an error", request, resp)
		}
	}
}

// A second download waits until the first is no longer polled, and no download starts while one is being
// turned into a snapshot.
func TestSecondTransferWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSender(t)
		f := newSnapshotFetcher(testChunks{fs: vfs.NewMem()})
		var running sync.WaitGroup
		start := func(run func(context.Context)) bool {
			running.Go(func() { run(context.Background()) })
			return true
		}
		startTime := make(chan struct{})
		stuck := func(ctx context.Context, _ []byte) ([]byte, error) {
			startTime <- struct{}{}
			<-ctx.Done()
			return nil, ctx.Err()
		}
		first, second := s.another(t).encoded(t), s.encoded(t)
		f.fetch(first, stuck, start)
		<-startTime
		for range 10 {
			f.fetch(second, s.call, start)
			time.Sleep(maxFetchPollInterval)
			f.fetch(first, stuck, start)
		}
		if f.manifestHash != sha256.Sum256(first) || !f.running {
			t.Error("the first download was canceled although it is still polled")
		}
		time.Sleep(fetchPollExpiry)
		f.fetch(second, s.call, start)
		running.Wait()
		f.fetch(second, s.call, start)
		running.Wait()
		if at := f.fetch(second, s.call, start); !at.Done {
			t.Fatalf("progress of the second download = %+v, want it done after the first was abandoned", at)
		}
		err := f.installDownload(second, func() error {
			time.Sleep(2 * fetchPollExpiry)
			if f.fetch(first, s.call, start); f.running {
				t.Error("a download started during take()")
			}
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	})
}
