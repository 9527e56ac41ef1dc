package content

import (
	"crypto/sha256"
	"encoding/binary"
	"hash"
	"io"
	"sync"

	"github.com/zeebo/xxh3"
	"lukechampine.com/blake3"

	"quorumta/queue/event"
)

// Sum is the digest of content up to the end of a part.
type Sum = [32]byte

// maxCachedChecksums is the number of checksums in each of the cache's two generations, enough for a few seconds of
// mail.
const maxCachedChecksums = 4096

// Digests caches a fast XXH3 checksum for each digest that this process has computed recently. Most mail is
// delivered moments after it arrives, and can then be verified by the checksum alone. It is safe for
// concurrent use, and the zero value is ready.
type Digests struct {
	hashes sync.Pool // reusable BLAKE3 *Hash values, each with a 16 KB buffer

	mu           sync.Mutex // guards the rest
	newer, older map[event.Digest]uint64
}

// Hash computes the digest of inbound content. It is not safe for concurrent use.
type Hash struct {
	digests   *Digests
	algorithm event.Hash
	sum       hash.Hash
	checksum  *xxh3.Hasher
}

// NewHash returns a Hash that uses the given hash function.
func (d *Digests) NewHash(algorithm event.Hash) *Hash {
	if algorithm == event.BLAKE3 {
		if h, ok := d.hashes.Get().(*Hash); ok {
			return h
		}
	}
	return &Hash{digests: d, algorithm: algorithm, sum: newHasher(algorithm), checksum: xxh3.New()}
}

// newHasher returns a new instance of the hash function.
func newHasher(h event.Hash) hash.Hash {
	if h == event.BLAKE3 {
		return blake3.New(len(Sum{}), nil)
	}
	return sha256.New()
}

// Write implements io.Writer. It never fails.
func (h *Hash) Write(b []byte) (int, error) {
	_, _ = h.checksum.Write(b)
	return h.sum.Write(b)
}

// Sum returns the digest and caches its checksum. The Hash must not be used afterward.
func (h *Hash) Sum() event.Digest {
	digest := event.Digest{Sum: Sum(h.sum.Sum(nil)), Algorithm: h.algorithm}
	h.digests.cacheChecksum(digest, h.checksum.Sum64())
	if h.algorithm == event.BLAKE3 {
		h.sum.Reset()
		h.checksum.Reset()
		h.digests.hashes.Put(h)
	}
	return digest
}

// cacheChecksum stores the XXH3 checksum for a digest.
func (d *Digests) cacheChecksum(digest event.Digest, checksum uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.newer == nil || len(d.newer) >= maxCachedChecksums {
		d.older = d.newer
		d.newer = map[event.Digest]uint64{}
	}
	d.newer[digest] = checksum
}

// cachedChecksum returns the XXH3 checksum for a digest, if it is cached.
func (d *Digests) cachedChecksum(digest event.Digest) (checksum uint64, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	checksum, ok = d.newer[digest]
	if !ok {
		checksum, ok = d.older[digest]
	}
	return checksum, ok
}

// Matches reports whether content has the digest.
func (d *Digests) Matches(content []byte, digest event.Digest) bool {
	if checksum, ok := d.cachedChecksum(digest); ok {
		return xxh3.Hash(content) == checksum
	}
	h := newHasher(digest.Algorithm)
	_, _ = h.Write(content)
	return Sum(h.Sum(nil)) == digest.Sum
}

// NewReader returns a reader over the parts that load fetches. It returns the last part only if the whole content
// matches the digest. Otherwise it calls repair with the running digests of the parts already returned; repair
// returns the correct last part, or the error for Read.
func (d *Digests) NewReader(parts uint32, digest event.Digest, load func(n uint32) ([]byte, error), repair func(sums []Sum) ([]byte, error)) io.ReadCloser {
	r := &partsReader{wantSum: digest.Sum, parts: parts, load: load, repair: repair}
	if checksum, ok := d.cachedChecksum(digest); ok {
		// The running sums are then checksums, not digests. After a mismatch repair cannot verify the parts
		// already returned, so the whole content must be read again.
		r.sum = xxh3.New()
		r.wantSum = Sum{}
		binary.BigEndian.PutUint64(r.wantSum[:], checksum)
		return r
	}
	r.sum = newHasher(digest.Algorithm)
	return r
}
