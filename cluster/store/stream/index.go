package stream

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"io"
	"slices"
	"sync"
)

const (
	// keyPeek is the number of bytes read from a frame to find its first key. A longer key needs a second
	// read.
	keyPeek = 128
	// frameCacheBytes is the size of the cache of decoded frames.
	frameCacheBytes = 32 << 20
)

// Index gives random access to the pairs of a stream in a file, using the first key of each frame. It is safe
// for concurrent use. Get and Scan panic with an ErrBad error on a damaged frame.
type Index struct {
	Header
	r      io.ReaderAt
	frames []frame

	mu    sync.Mutex      // guards cache
	cache []*decodedFrame // cache holds the recently used frames, the newest last
}

// frame holds the first key of a frame, and the offset and length of its pairs.
type frame struct {
	key []byte
	at  int64
	n   uint32
}

// decodedFrame is a frame in memory.
type decodedFrame struct {
	nth   int
	bytes int
	pairs []pair
}

type pair struct{ key, value []byte }

// NewIndex reads the header and frame positions of a stream of the given size. Its errors wrap ErrBad. It
// detects truncation, but only Reader detects all damage.
func NewIndex(r io.ReaderAt, size int64) (*Index, error) {
	head, err := NewReader(io.NewSectionReader(r, 0, size)).Header()
	if err != nil {
		return nil, err
	}
	x := &Index{Header: head, r: r}
	at := int64(headerFixed + len(head.Cluster) + sumSize)
	peek := make([]byte, 4+keyPeek)
	for {
		n, err := r.ReadAt(peek[:min(int64(len(peek)), max(size-at, 0))], at)
		if n < 4 {
			return nil, badf("the data ends unexpectedly after %d blocks: %w", len(x.frames), err)
		}
		length := binary.BigEndian.Uint32(peek)
		switch end := at + 4 + int64(length) + sumSize; {
		case length == 0 && at+4+trailerSize+sumSize != size:
			return nil, badf("the data is not the expected length")
		case length == 0:
			return x, nil
		case length > frameMax || end > size:
			return nil, badf("block %d is truncated", len(x.frames)+1)
		}
		f := frame{at: at + 4, n: length}
		f.key, err = x.firstKey(peek[4:n], f)
		if err != nil {
			return nil, err
		}
		x.frames = append(x.frames, f)
		at += 4 + int64(length) + sumSize
	}
}

// firstKey returns the first key of f, given the leading bytes of its pairs.
func (x *Index) firstKey(peek []byte, f frame) ([]byte, error) {
	n, w := binary.Uvarint(peek)
	if w <= 0 || n > uint64(f.n) {
		return nil, badf("a record is truncated")
	}
	key := make([]byte, n)
	if copy(key, peek[w:]) < len(key) {
		if _, err := x.r.ReadAt(key, f.at+int64(w)); err != nil {
			return nil, badf("a database key is truncated: %w", err)
		}
	}
	return key, nil
}

// Get returns the value of a key. The value may be retained but not modified.
func (x *Index) Get(key []byte) ([]byte, bool) {
	nth, begins := slices.BinarySearchFunc(x.frames, key, func(f frame, k []byte) int { return bytes.Compare(f.key, k) })
	if !begins {
		nth--
	}
	if nth < 0 {
		return nil, false
	}
	pairs := x.framePairs(nth)
	i, ok := searchPairs(pairs, key)
	if !ok {
		return nil, false
	}
	return pairs[i].value, true
}

// searchPairs does a binary search for key in sorted pairs.
func searchPairs(pairs []pair, key []byte) (int, bool) {
	return slices.BinarySearchFunc(pairs, key, func(p pair, k []byte) int { return bytes.Compare(p.key, k) })
}

// Scan calls f for the pairs in [lo, hi) in ascending order, until it returns false. A nil hi means the end.
func (x *Index) Scan(lo, hi []byte, f func(key, value []byte) bool) {
	nth, begins := slices.BinarySearchFunc(x.frames, lo, func(f frame, k []byte) int { return bytes.Compare(f.key, k) })
	if !begins {
		nth = max(nth-1, 0)
	}
	for ; nth < len(x.frames) && (hi == nil || bytes.Compare(x.frames[nth].key, hi) < 0); nth++ {
		pairs := x.framePairs(nth)
		first, _ := searchPairs(pairs, lo)
		for _, p := range pairs[first:] {
			if (hi != nil && bytes.Compare(p.key, hi) >= 0) || !f(p.key, p.value) {
				return
			}
		}
	}
}

// framePairs returns the pairs of the nth frame, using the cache. It panics if the frame is damaged.
func (x *Index) framePairs(nth int) []pair {
	x.mu.Lock()
	defer x.mu.Unlock()
	if i := slices.IndexFunc(x.cache, func(r *decodedFrame) bool { return r.nth == nth }); i >= 0 {
		r := x.cache[i]
		x.cache = append(slices.Delete(x.cache, i, i+1), r)
		return r.pairs
	}
	r, err := x.loadFrame(nth)
	if err != nil {
		panic(err)
	}
	x.cache = append(x.cache, r)
	total := 0
	for i := len(x.cache) - 1; i >= 0; i-- {
		total += x.cache[i].bytes
		if total > frameCacheBytes && i < len(x.cache)-1 {
			x.cache = slices.Delete(x.cache, 0, i+1)
			break
		}
	}
	return r.pairs
}

// loadFrame reads, verifies and decodes the nth frame.
func (x *Index) loadFrame(nth int) (*decodedFrame, error) {
	f := x.frames[nth]
	b := make([]byte, 4+int(f.n)+sumSize)
	if _, err := x.r.ReadAt(b, f.at-4); err != nil {
		return nil, badf("cannot read block %d: %w", nth+1, err)
	}
	end := len(b) - sumSize
	if binary.BigEndian.Uint32(b[end:]) != crc32.Checksum(b[:end], castagnoli) {
		return nil, badf("block %d does not match its checksum", nth+1)
	}
	r := &decodedFrame{nth: nth, bytes: len(b)}
	in := &Reader{digest: NewDigest()}
	err := in.parseFrame(b[4:end], func(key, value []byte) error {
		r.pairs = append(r.pairs, pair{key, value})
		return nil
	})
	return r, err
}
