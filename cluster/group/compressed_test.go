package group

import (
	"bytes"
	"context"
	"testing"

	"quorumta/cluster/wire"
	"quorumta/internal/compress"
)

// testLayer connects two agents, and records the size of the last response.
type testLayer struct {
	zone     string
	packer   *compress.Compressor
	other    *snapshotAgent
	answered int
}

func (*testLayer) Serve(wire.Handler)                 {}
func (w *testLayer) Zone(string) string               { return w.zone }
func (w *testLayer) Compressor() *compress.Compressor { return w.packer }
func (w *testLayer) Call(_ context.Context, _ string, request []byte) ([]byte, error) {
	resp, err := w.other.Handle("n2/i", request)
	w.answered = len(resp)
	return resp, err
}

// singleChunk returns the same chunk for every request.
type singleChunk struct {
	testChunks
	chunk []byte
}

func (s singleChunk) Chunk([16]byte, int) ([]byte, error) { return s.chunk, nil }

// A chunk is compressed between zones if that makes it smaller, and arrives unchanged.
func TestChunksAreCompressedBetweenZones(t *testing.T) {
	text := bytes.Repeat([]byte("a state has much that repeats, "), 10_000)
	for _, c := range []struct {
		zone  string
		chunk []byte
		limit int
	}{
		{"b", text, len(text) / 2},
		{"b", []byte("short"), len("short") + 4},
		{"", text, len(text)},
	} {
		w := &testLayer{zone: c.zone, packer: compress.NewCompressor()}
		w.other = &snapshotAgent{o: snapshotAgentOptions{Fetcher: newSnapshotFetcher(singleChunk{chunk: c.chunk})}, layer: w}
		near := &snapshotAgent{layer: w}
		got, err := near.callSource(t.Context(), "n1/i", append([]byte{kindChunk}, make([]byte, 20)...))
		if err != nil || !bytes.Equal(got, c.chunk) || w.answered > c.limit {
			t.Errorf("zone %q: a chunk of %d bytes arrived as %d bytes in a response of %d, error %v; want it unchanged and within the size limit", c.zone, len(c.chunk), len(got), w.answered, err)
		}
	}
}
