package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"quorumta/cluster/store/snapshot"
)

var made = time.Date(2026, 11, 23, 15, 0, 0, 0, time.UTC)

// fake is a Source with the given number of pairs.
type fake struct {
	header snapshot.Header
	pairs  int
	wrong  func([]byte) []byte // corrupts the stream, if not nil
}

func (f fake) bytes() []byte {
	var b bytes.Buffer
	w := snapshot.NewWriter(&b, f.header)
	for i := range f.pairs {
		_ = w.WritePair(fmt.Appendf(nil, "%08d", i), bytes.Repeat([]byte{byte(i)}, i))
	}
	_, _ = w.Close()
	if f.wrong != nil {
		return f.wrong(b.Bytes())
	}
	return b.Bytes()
}

func (f fake) Size() (int64, error) {
	f.wrong = nil
	return int64(len(f.bytes())), nil
}

func (f fake) WriteTo(w io.Writer) (int64, error) {
	return io.Copy(w, bytes.NewReader(f.bytes()))
}

func shard(n uint16, pairs int) fake {
	return fake{header: snapshot.Header{Cluster: "c1", Shard: n, Applied: 100 * uint64(n), Term: 3}, pairs: pairs}
}

func write(t testing.TB, sources ...Source) ([]byte, []Section) {
	t.Helper()
	var b bytes.Buffer
	w := NewWriter(t.Context(), &b, Options{Cluster: "c1", CreatedAt: made})
	for _, s := range sources {
		if _, err := w.Add(s); err != nil {
			t.Fatal(err)
		}
	}
	sections, err := w.Close()
	if err != nil {
		t.Fatal(err)
	}
	return b.Bytes(), sections
}

func TestBackupIsReadAsWritten(t *testing.T) {
	for _, sources := range [][]Source{nil, {shard(1, 0)}, {shard(2, 300), shard(1, 1000)}} {
		b, want := write(t, sources...)
		h, got, err := Verify(bytes.NewReader(b))
		if err != nil {
			t.Fatal(err)
		}
		if d := cmp.Diff(want, got); d != "" || len(got) != len(sources) {
			t.Error(d)
		}
		if h != (Header{Cluster: "c1", CreatedAt: made}) {
			t.Errorf("header = %+v, want cluster c1 and the creation time", h)
		}
		in, err := NewReader(bytes.NewReader(b))
		if err != nil {
			t.Fatal(err)
		}
		for i, s := range sources {
			r, err := in.Next()
			if err != nil {
				t.Fatal(err)
			}
			if i == 0 {
				continue // left unread
			}
			if section, err := io.ReadAll(r); err != nil || !bytes.Equal(section, s.(fake).bytes()) {
				t.Errorf("section %d differs from its source (error: %v)", i, err)
			}
		}
		if _, err := in.Next(); !errors.Is(err, io.EOF) {
			t.Errorf("Next after the last section = %v, want io.EOF", err)
		}
	}
}

// Cluster metadata is stored in the header. A backup without it keeps version 1, which older binaries can
// read.
func TestMetadataRoundTrip(t *testing.T) {
	plain, _ := write(t, shard(1, 2))
	if plain[5] != plainVersion {
		t.Errorf("a backup without metadata has version %d, want 1", plain[5])
	}
	for _, metadata := range []string{"", "a configuration"} {
		h, sections, err := Verify(bytes.NewReader(writeKept(t, metadata, shard(1, 2))))
		if err != nil || h.Metadata != metadata || len(sections) != 1 {
			t.Errorf("Verify with metadata %q = %+v, %d sections, %v, want that metadata and 1 section", metadata, h, len(sections), err)
		}
	}
}

func TestAttachmentRoundTrip(t *testing.T) {
	var b bytes.Buffer
	attached := shard(9, 3)
	w := NewWriter(t.Context(), &b, Options{Cluster: "c1", CreatedAt: made, Attachment: attached})
	_, err := w.Add(shard(1, 2))
	if _, bad := w.Close(); err != nil || bad != nil {
		t.Fatalf("Add = %v and Close = %v, want no errors", err, bad)
	}
	in, err := NewReader(bytes.NewReader(b.Bytes()))
	if err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(in.Attachment()); err != nil || !bytes.Equal(got, attached.bytes()) {
		t.Errorf("Attachment = %q, %v, want what was written", got, err)
	}
	if _, sections, err := Verify(bytes.NewReader(b.Bytes())); err != nil || len(sections) != 1 {
		t.Errorf("Verify = %d sections, %v, want 1", len(sections), err)
	}
	if _, shards, err := Open(bytes.NewReader(b.Bytes()), int64(b.Len())); err != nil || len(shards) != 1 {
		t.Errorf("Open = %d shards, %v, want 1", len(shards), err)
	}
	refuseDamaged(t, b.Bytes())
}

func writeKept(t *testing.T, metadata string, s Source) []byte {
	t.Helper()
	var b bytes.Buffer
	w := NewWriter(t.Context(), &b, Options{Cluster: "c1", CreatedAt: made, Metadata: metadata})
	_, err := w.Add(s)
	if _, bad := w.Close(); err != nil || bad != nil {
		t.Fatalf("Add = %v and Close = %v, want no errors", err, bad)
	}
	return b.Bytes()
}

// Any changed byte or changed length is detected.
func TestDamagedBackupIsRefused(t *testing.T) {
	good, _ := write(t, shard(1, 2), shard(2, 4))
	refuseDamaged(t, good)
	refuseDamaged(t, writeKept(t, "a configuration", shard(1, 2)))
}

func refuseDamaged(t *testing.T, good []byte) {
	t.Helper()
	for i := range good {
		b := bytes.Clone(good)
		b[i] ^= 0x04
		if _, _, err := Verify(bytes.NewReader(b)); err == nil {
			t.Errorf("Verify accepted a change to byte %d", i)
		} else if i != 5 && i != 4 && !errors.Is(err, ErrDamaged) {
			t.Errorf("Verify with byte %d changed = %v, want ErrBad", i, err)
		}
		if _, _, err := Verify(bytes.NewReader(good[:i])); !errors.Is(err, ErrDamaged) {
			t.Errorf("Verify of the first %d bytes = %v, want ErrBad", i, err)
		}
	}
	if _, _, err := Verify(bytes.NewReader(append(bytes.Clone(good), 0))); !errors.Is(err, ErrDamaged) {
		t.Errorf("Verify with an extra byte = %v, want ErrBad", err)
	}
}

func TestAddRejectsInvalidSource(t *testing.T) {
	flipped := shard(1, 9)
	flipped.wrong = func(b []byte) []byte { b[len(b)/2] ^= 1; return b }
	short := shard(1, 9)
	short.wrong = func(b []byte) []byte { return b[:len(b)-9] }
	foreign := shard(1, 9)
	foreign.header.Cluster = "c2"
	for name, sources := range map[string][]Source{
		"flipped": {flipped}, "short": {short}, "foreign": {foreign}, "twice": {shard(1, 1), shard(1, 2)},
	} {
		w := NewWriter(t.Context(), io.Discard, Options{Cluster: "c1", CreatedAt: made})
		var err error
		for _, s := range sources {
			_, err = w.Add(s)
		}
		if err == nil {
			t.Errorf("%s: Add succeeded, want an error", name)
		}
		if _, err := w.Close(); err == nil {
			t.Errorf("%s: Close succeeded after a failed Add", name)
		}
	}
}

type failing struct{ after int }

func (f *failing) Write(b []byte) (int, error) {
	if f.after -= len(b); f.after < 0 {
		return 0, errors.New("no space left")
	}
	return len(b), nil
}

func TestDestinationErrorIsReturned(t *testing.T) {
	for after := 0; after < 3000; after += 101 {
		w := NewWriter(t.Context(), &failing{after}, Options{Cluster: "c1", CreatedAt: made})
		_, err := w.Add(shard(1, 300))
		if _, closing := w.Close(); err == nil || closing == nil {
			t.Fatalf("destination failing after %d bytes: Add = %v and Close = %v, want errors from both", after, err, closing)
		}
	}
}

func TestRateAndContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		w := NewWriter(t.Context(), io.Discard, Options{Cluster: "c1", CreatedAt: made, BytesPerSecond: 100_000})
		section, err := w.Add(shard(1, 1000))
		if err != nil {
			t.Fatal(err)
		}
		if d, want := time.Since(start), time.Duration(section.Size)*time.Second/100_000; d < want*3/4 || d > want*5/4 {
			t.Errorf("%d bytes took %v, want about 100,000 bytes per second", section.Size, d)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		w = NewWriter(ctx, io.Discard, Options{Cluster: "c1", CreatedAt: made, BytesPerSecond: 1000})
		if _, err := w.Add(shard(1, 1000)); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Add past the deadline = %v, want DeadlineExceeded", err)
		}
	})
}

func TestLineageIsUniqueAndDeterministic(t *testing.T) {
	_, sections := write(t, shard(1, 5), shard(2, 5))
	seen := map[[16]byte]bool{{}: true}
	for _, cluster := range []string{"c1", "c2"} {
		for _, s := range sections {
			if l := StateID(cluster, s); seen[l] || l != StateID(cluster, s) {
				t.Error("Lineage is zero, repeated or not deterministic")
			} else {
				seen[l] = true
			}
		}
	}
}

func FuzzVerify(f *testing.F) {
	good, _ := write(f, shard(1, 2))
	f.Add(good)
	rng := rand.New(rand.NewPCG(1, 1))
	for range 20 {
		b := bytes.Clone(good)
		b[rng.IntN(len(b))] = byte(rng.Uint32())
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		_, sections, err := Verify(bytes.NewReader(b))
		if err == nil && len(sections) > 0 && sections[0].Cluster == "" {
			t.Skip("somebody else's")
		}
	})
}
