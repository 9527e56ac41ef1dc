package snapshot_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"

	"quorumta/cluster/store"
	"quorumta/cluster/store/snapshot"
)

func open(t testing.TB, fs vfs.FS) *store.Store {
	t.Helper()
	s, err := store.Open(store.Options{
		Dir: "data", FS: fs, MemoryBytes: 8 << 20, Log: slog.New(slog.DiscardHandler),
		OnFatal: func(err error) { t.Errorf("fatal: %v", err) },
	})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func mustClose(t testing.TB, s *store.Store) {
	t.Helper()
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}

// state commits values of the given sizes and returns the state.
func state(t testing.TB, s *store.Store, applied uint64, sizes ...int) *store.State {
	t.Helper()
	st, err := s.State(1, "c1")
	if err != nil {
		t.Fatal(err)
	}
	rng := rand.New(rand.NewPCG(applied, 1))
	u := st.Update()
	for i, n := range sizes {
		value := make([]byte, n)
		for j := range value {
			value[j] = byte(rng.Uint32())
		}
		u.Set(fmt.Appendf(nil, "%06d", i), value)
	}
	u.Commit(applied, 3, [32]byte{byte(applied)})
	return st
}

// sizes returns value sizes, above and below the frame size, that fill several chunks.
func sizes() []int {
	rng := rand.New(rand.NewPCG(7, 7))
	n := []int{0, 1, 300 << 10, 2 << 20}
	for range 400 {
		n = append(n, rng.IntN(30_000))
	}
	return append(n, 1<<20, 700<<10, 5)
}

func pin(t testing.TB, p *snapshot.Pins, st *store.State, index uint64) *snapshot.Manifest {
	t.Helper()
	m, err := p.Pin(t.Context(), 1, index, 0, func() snapshot.PinnableView { return st.View() })
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func stream(t testing.TB, st *store.State) []byte {
	t.Helper()
	v := st.View()
	defer v.Close()
	var b bytes.Buffer
	if _, err := v.WriteTo(&b); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func TestChunksReassembleToStream(t *testing.T) {
	s := open(t, vfs.NewMem())
	defer mustClose(t, s)
	for i, shape := range [][]int{nil, {5}, {1 << 20}, {1 << 20, 1}, {3 << 20, 3 << 20}, sizes()} {
		p := snapshot.NewPins()
		st := state(t, s, uint64(i+1), shape...)
		want := stream(t, st)
		m := pin(t, p, st, 1)
		state(t, s, uint64(i+1), make([]int, 500)...) // later commits must not affect the pinned view
		var got bytes.Buffer
		for _, at := range rand.Perm(len(m.Chunks)) {
			b, err := p.Chunk(1, m.ID, at)
			if err != nil || int64(len(b)) != m.Chunks[at].Size {
				t.Fatalf("chunk %d of %d: Chunk returned %d bytes, %v, want the manifest's size", at, len(m.Chunks), len(b), err)
			}
		}
		for at := range m.Chunks {
			b, err := p.Chunk(1, m.ID, at)
			if err != nil {
				t.Fatal(err)
			}
			got.Write(b)
		}
		if !bytes.Equal(want, got.Bytes()) || m.Size() != int64(len(want)) {
			t.Errorf("shape %d: %d bytes in %d chunks, want %d", i, got.Len(), len(m.Chunks), len(want))
		}
		if i == 5 && len(m.Chunks) < 5 {
			t.Errorf("the largest shape has only %d chunks, want at least 5", len(m.Chunks))
		}
		if _, err := p.Chunk(1, m.ID, len(m.Chunks)); !errors.Is(err, snapshot.ErrInvalidTransfer) {
			t.Errorf("Chunk beyond the last = %v, want ErrBad", err)
		}
		p.Close()
		if _, err := p.Chunk(1, m.ID, 0); !errors.Is(err, snapshot.ErrReleased) {
			t.Errorf("Chunk after Close = %v, want ErrReleased", err)
		}
		u := st.Update()
		u.DeleteRange(nil, nil)
		u.Commit(uint64(i+1), 3, [32]byte{})
	}
}

func TestManifestIsReadAsWritten(t *testing.T) {
	s := open(t, vfs.NewMem())
	defer mustClose(t, s)
	p := snapshot.NewPins()
	defer p.Close()
	m := pin(t, p, state(t, s, 9, sizes()...), 9)
	b, err := m.Encode()
	if err != nil {
		t.Fatal(err)
	}
	got, err := snapshot.DecodeManifest(b)
	if d := cmp.Diff(m, got); err != nil || d != "" {
		t.Errorf("Decode error = %v, diff (-want +got):\n%s", err, d)
	}
	if !snapshot.IsManifest(b) || snapshot.IsManifest(stream(t, state(t, s, 9))) {
		t.Error("IsManifest does not distinguish a manifest from a stream")
	}
	for i := range b {
		bad := bytes.Clone(b)
		bad[i] ^= 0x40
		if _, err := snapshot.DecodeManifest(bad); !errors.Is(err, snapshot.ErrInvalidTransfer) {
			t.Errorf("Decode with byte %d changed = %v, want ErrBad", i, err)
		}
		if _, err := snapshot.DecodeManifest(b[:i]); !errors.Is(err, snapshot.ErrInvalidTransfer) {
			t.Errorf("Decode of the first %d bytes = %v, want ErrBad", i, err)
		}
	}
}

// One pinned view serves all requests for an index that it has applied.
func TestPinsAreShared(t *testing.T) {
	s := open(t, vfs.NewMem())
	defer mustClose(t, s)
	p := snapshot.NewPins()
	defer p.Close()
	st := state(t, s, 5, sizes()...)
	var group sync.WaitGroup
	ids := make([]snapshot.PinID, 8)
	for i := range ids {
		group.Go(func() { ids[i] = pin(t, p, st, 5).ID })
	}
	group.Wait()
	for _, id := range ids {
		if id != ids[0] {
			t.Error("concurrent calls to Pin returned different views")
		}
	}
	state(t, s, 6, 1)
	if m := pin(t, p, st, 4); m.ID != ids[0] {
		t.Error("Pin for an older index replaced the view")
	}
	m := pin(t, p, st, 6)
	if m.ID == ids[0] || m.Header.Applied != 6 {
		t.Error("Pin returned a view that has not applied the requested index")
	}
	if _, err := p.Chunk(1, ids[0], 0); !errors.Is(err, snapshot.ErrReleased) {
		t.Errorf("Chunk of the replaced view = %v, want ErrReleased", err)
	}
	p.Release(1, ids[0])
	if _, err := p.Chunk(1, m.ID, 0); err != nil {
		t.Errorf("Chunk after releasing another ID = %v, want nil", err)
	}
	p.Release(1, m.ID)
	if _, err := p.Chunk(1, m.ID, 0); !errors.Is(err, snapshot.ErrReleased) {
		t.Errorf("Chunk after Release = %v, want ErrReleased", err)
	}
}

func TestPinsExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := open(t, vfs.NewMem())
		defer mustClose(t, s)
		p := snapshot.NewPins()
		defer p.Close()
		st := state(t, s, 5, 1, 2, 3)
		m := pin(t, p, st, 5)
		for range 5 {
			time.Sleep(snapshot.PinIdleTimeout - time.Second)
			if _, err := p.Chunk(1, m.ID, 0); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(snapshot.PinIdleTimeout + time.Second)
		if _, err := p.Chunk(1, m.ID, 0); !errors.Is(err, snapshot.ErrReleased) {
			t.Errorf("Chunk after Idle = %v, want ErrReleased", err)
		}
		m = pin(t, p, st, 5)
		end := time.Now().Add(snapshot.MaxPinAge + time.Second)
		var err error
		for err == nil && time.Now().Before(end) {
			time.Sleep(time.Minute)
			_, err = p.Chunk(1, m.ID, 0)
		}
		if !errors.Is(err, snapshot.ErrReleased) {
			t.Errorf("Chunk after Life = %v, want ErrReleased", err)
		}
	})
}

func TestPinCanBeCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := open(t, vfs.NewMem())
		defer mustClose(t, s)
		p := snapshot.NewPins()
		st := state(t, s, 5, sizes()...)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := p.Pin(ctx, 1, 5, 1000, func() snapshot.PinnableView { return st.View() }); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Pin past the deadline = %v, want DeadlineExceeded", err)
		}
		go func() {
			time.Sleep(time.Second)
			p.Close()
		}()
		if _, err := p.Pin(t.Context(), 1, 5, 1<<20, func() snapshot.PinnableView { return st.View() }); !errors.Is(err, snapshot.ErrReleased) {
			t.Errorf("Pin interrupted by Close = %v, want ErrReleased", err)
		}
	})
}

// fetch downloads up to most missing chunks, and finishes the download if it is complete.
func fetch(p *snapshot.Pins, d *snapshot.Download, m *snapshot.Manifest, limit int) error {
	for range limit {
		i, ok := d.Next()
		if !ok {
			return d.Finish()
		}
		b, err := p.Chunk(1, m.ID, i)
		if err != nil {
			return err
		}
		if err := d.Add(b); err != nil {
			return err
		}
	}
	return nil
}

// A snapshot is downloaded in chunks despite power failures, a wrong chunk and the remains of an older
// transfer, and is then installed.
func TestSnapshotIsFetchedAndInstalled(t *testing.T) {
	from := open(t, vfs.NewMem())
	defer mustClose(t, from)
	p := snapshot.NewPins()
	defer p.Close()
	sender := state(t, from, 50, sizes()...)
	m := pin(t, p, sender, 50)

	mem := vfs.NewCrashableMem()
	to := open(t, mem)
	for round := 0; ; round++ {
		st, err := to.State(1, "c1")
		if err != nil {
			t.Fatal(err)
		}
		n, err := to.Snapshots(1, st)
		if err != nil {
			t.Fatal(err)
		}
		fs, path := n.DownloadFile()
		if round == 0 { // leave an older, longer download
			f, err := fs.Create(path, vfs.WriteCategoryUnspecified)
			if err != nil {
				t.Fatal(err)
			}
			_, err = f.Write(make([]byte, m.Size()+1))
			if err := errors.Join(err, f.Close()); err != nil {
				t.Fatal(err)
			}
		}
		d, err := snapshot.ResumeDownload(fs, path, m)
		if err != nil {
			t.Fatal(err)
		}
		if err := d.Add([]byte("something else")); !errors.Is(err, snapshot.ErrInvalidTransfer) {
			t.Fatalf("Add of a wrong chunk = %v, want ErrBad", err)
		}
		if err := d.Finish(); round < 3 && !errors.Is(err, snapshot.ErrInvalidTransfer) {
			t.Fatalf("Finish of an incomplete download = %v, want ErrBad", err)
		}
		if err := fetch(p, d, m, 2); err != nil {
			t.Fatal(err)
		}
		if i, ok := d.Next(); ok || i == 0 {
			crashed := mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 60, RNG: rand.New(rand.NewPCG(uint64(round), 0))})
			if err := d.Close(); err != nil {
				t.Fatal(err)
			}
			if round%2 == 1 {
				mustClose(t, to)
				mem = crashed
				to = open(t, mem)
			}
			if round > 200 {
				t.Fatal("the download did not finish in 200 rounds")
			}
			continue
		}
		if err := errors.Join(install(n, m), restore(n, st)); err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(stream(t, sender), stream(t, st)) {
			t.Error("the restored state differs from the sender's")
		}
		break
	}
	mustClose(t, to)
}

// install does what the group does when it receives the manifest through Raft.
func install(n *snapshot.Store, m *snapshot.Manifest) error {
	k, err := n.Create(1, 50, 3, raft.Configuration{}, 1, nil)
	if err != nil {
		return err
	}
	adopter, ok := k.(*snapshot.Sink)
	if !ok {
		return errors.New("the sink takes nothing")
	}
	h := snapshot.StreamPosition{Applied: m.Header.Applied, StateID: m.Header.StateID}
	if err := adopter.AdoptDownload(h, m.Size()-1); err == nil {
		return errors.New("a file of another length was taken")
	}
	if err := adopter.AdoptDownload(h, m.Size()); err != nil {
		return err
	}
	return k.Close()
}

func restore(n *snapshot.Store, st *store.State) error {
	id, _, _, ok := n.PendingRestore()
	if !ok {
		return errors.New("nothing was received")
	}
	_, r, err := n.Open(id)
	if err != nil {
		return err
	}
	if err := errors.Join(st.Restore(r), r.Close()); err != nil {
		return err
	}
	return n.MarkRestored(id)
}

func FuzzDecode(f *testing.F) {
	s := open(f, vfs.NewMem())
	defer mustClose(f, s)
	p := snapshot.NewPins()
	defer p.Close()
	b, err := pin(f, p, state(f, s, 9, 1, 2), 9).Encode()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(b)
	f.Fuzz(func(t *testing.T, b []byte) {
		m, err := snapshot.DecodeManifest(b)
		if (m == nil) != (err != nil) {
			t.Fatalf("Decode = %v, %v, want either a manifest or an error", m, err)
		}
	})
}
