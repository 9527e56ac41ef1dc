package content

import (
	"hash"
	"io"

	"quorumta/queue/event"
)

// partsReader implements Digests.NewReader and ConcatParts. It is not safe for concurrent use.
type partsReader struct {
	wantSum Sum
	parts   uint32
	load    func(n uint32) ([]byte, error)
	repair  func(sums []Sum) ([]byte, error)

	nextIndex uint32    // the part to load
	sum       hash.Hash // nil if load verifies the parts
	sums      []Sum     // the running sum after each part returned
	unread    []byte
	err       error
}

// Read implements io.Reader.
func (r *partsReader) Read(b []byte) (int, error) {
	for len(r.unread) == 0 && r.err == nil {
		r.unread, r.err = r.nextPart()
	}
	if len(r.unread) == 0 {
		return 0, r.err
	}
	n := copy(b, r.unread)
	r.unread = r.unread[n:]
	return n, nil
}

// nextPart loads the next part. Before it returns the last one, it verifies the whole content.
func (r *partsReader) nextPart() ([]byte, error) {
	n := r.nextIndex
	if n == r.parts {
		return nil, io.EOF
	}
	b, err := r.load(n)
	if err != nil {
		return nil, err
	}
	r.nextIndex++
	if r.sum == nil {
		return b, nil
	}
	r.sum.Write(b)
	var sum Sum
	r.sum.Sum(sum[:0])
	if n+1 == r.parts && sum != r.wantSum {
		b, err = r.repair(r.sums)
		if err != nil {
			return nil, err
		}
		sum = r.wantSum
	}
	r.sums = append(r.sums, sum)
	return b, nil
}

// Close implements io.Closer.
func (r *partsReader) Close() error {
	r.unread = nil
	r.err = io.ErrClosedPipe
	return nil
}

// Verify loads all parts and reports whether they match the digest. It also returns the running digest after
// each part, and the last part.
func Verify(parts uint32, digest event.Digest, load func(n uint32) ([]byte, error)) (sums []Sum, last []byte, ok bool) {
	sum := newHasher(digest.Algorithm)
	for n := range parts {
		b, err := load(n)
		if err != nil {
			return nil, nil, false
		}
		sum.Write(b)
		sums = append(sums, Sum(sum.Sum(nil)))
		last = b
	}
	return sums, last, Sum(sum.Sum(nil)) == digest.Sum
}
