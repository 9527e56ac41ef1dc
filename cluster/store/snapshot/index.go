package snapshot

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"io"
	"slices"
	"sync"
)

const (
	// keyPeekBytes is the number of bytes read from a frame to find its first key. A longer key needs a second
	// read.
	keyPeekBytes = 128
	// frameCacheBytes is the size of the cache of decoded frames.
	frameCacheBytes = 32 << 20
)

// Index gives random access to the pairs of a stream in a file, using the first key of each frame. It is safe
// for concurrent use. Get and Scan panic with an ErrInvalidStream error on a damaged frame.
type Index struct {
	Header
	r      io.ReaderAt
	frames []frameLocation

	mu    sync.Mutex      // guards cache
	cache []*decodedFrame // cache holds the recently used frames, the newest last
}

// frameLocation holds the first key of a frame, and the offset and length of its pairs.
type frameLocation struct {
	key    []byte
	offset int64
	length uint32
}

// decodedFrame is a frame in memory.
type decodedFrame struct {
	nth   int
	bytes int
	pairs []keyValue
}

type keyValue struct{ key, value []byte }

// NewIndex reads the header and frame positions of a stream of the given size. Its errors wrap ErrInvalidStream. It
// detects truncation, but only Reader detects all damage.
func NewIndex(r io.ReaderAt, size int64) (*Index, error) {
	head, err := NewReader(io.NewSectionReader(r, 0, size)).Header()
	if err != nil {
		return nil, err
	}
	x := &Index{Header: head, r: r}
	at := int64(fixedHeaderSize + len(head.Cluster) + checksumSize)
	peek := make([]byte, 4+keyPeekBytes)
	for {
		n, err := r.ReadAt(peek[:min(int64(len(peek)), max(size-at, 0))], at)
		if n < 4 {
			return nil, invalidStreamf("the data ends unexpectedly after %d blocks: %w", len(x.frames), err)
		}
		length := binary.BigEndian.Uint32(peek)
		switch end := at + 4 + int64(length) + checksumSize; {
		case length == 0 && at+4+trailerSize+checksumSize != size:
			return nil, invalidStreamf("the data is not the expected length")
		case length == 0:
			return x, nil
		case length > maxFrameBytes || end > size:
			return nil, invalidStreamf("block %d is truncated", len(x.frames)+1)
		}
		f := frameLocation{offset: at + 4, length: length}
		f.key, err = x.firstKey(peek[4:n], f)
		if err != nil {
			return nil, err
		}
		x.frames = append(x.frames, f)
		at += 4 + int64(length) + checksumSize
	}
}

// firstKey returns the first key of f, given the leading bytes of its pairs.
func (x *Index) firstKey(peek []byte, f frameLocation) ([]byte, error) {
	n, w := binary.Uvarint(peek)
	if w <= 0 || n > uint64(f.length) {
		return nil, invalidStreamf("a record is truncated")
	}
	key := make([]byte, n)
	if copy(key, peek[w:]) < len(key) {
		if _, err := x.r.ReadAt(key, f.offset+int64(w)); err != nil {
			return nil, invalidStreamf("a database key is truncated: %w", err)
		}
	}
	return key, nil
}

// Get returns the value of a key. The value may be retained but not modified.
func (x *Index) Get(key []byte) ([]byte, bool) {
	nth, found := slices.BinarySearchFunc(x.frames, key, func(f frameLocation, k []byte) int { return bytes.Compare(f.key, k) })
	if !found {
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
func searchPairs(pairs []keyValue, key []byte) (int, bool) {
	return slices.BinarySearchFunc(pairs, key, func(p keyValue, k []byte) int { return bytes.Compare(p.key, k) })
}

// Scan calls f for the pairs in [lo, hi) in ascending order, until it returns false. A nil hi means the end.
func (x *Index) Scan(lo, hi []byte, f func(key, value []byte) bool) {
	nth, found := slices.BinarySearchFunc(x.frames, lo, func(f frameLocation, k []byte) int { return bytes.Compare(f.key, k) })
	if !found {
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
func (x *Index) framePairs(nth int) []keyValue {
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
	for i, v := range slices.Backward(x.cache) {
		total += v.bytes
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
	b := make([]byte, 4+int(f.length)+checksumSize)
	if _, err := x.r.ReadAt(b, f.offset-4); err != nil {
		return nil, invalidStreamf("cannot read block %d: %w", nth+1, err)
	}
	end := len(b) - checksumSize
	if binary.BigEndian.Uint32(b[end:]) != crc32.Checksum(b[:end], streamCRCTable) {
		return nil, invalidStreamf("block %d does not match its checksum", nth+1)
	}
	r := &decodedFrame{nth: nth, bytes: len(b)}
	in := &Reader{digest: NewDigest()}
	err := in.parseFrame(b[4:end], func(key, value []byte) error {
		r.pairs = append(r.pairs, keyValue{key, value})
		return nil
	})
	return r, err
}
