// Package pack makes what goes to another zone shorter, by Zstandard (RFC 8878).
//
// Text shrinks to less than a half, and base64 by a quarter, whatever it holds. Packing a
// message of 10 KB and unpacking it takes some 50 µs of processor time, which is what a link
// of 1 Gbit/s needs for the bytes that are saved. So it is for links that are slower or far,
// and who calls knows which those are. What does not shrink is passed over at 2 GB a second.
package pack

import (
	"errors"
	"fmt"
	"sync"

	"github.com/klauspost/compress/zstd"
)

const (
	// shortest is from what length on packing is tried: below it little is saved.
	shortest = 512
	// worth is the part of the bytes, one in so many, that must be saved at least.
	worth = 8
	// window bounds how far back a reference goes, and so the memory that unpacking takes
	// beside the result.
	window = 1 << 20
)

// ErrMalformed: what came is not what Pack makes, or is not as long as it says.
var ErrMalformed = errors.New("cannot decompress data")

// Packer packs and unpacks. Its methods are safe for concurrent use, and it takes no memory
// before it is used.
type Packer struct {
	encoder func() (*zstd.Encoder, error)
	decoder func() (*zstd.Decoder, error)
}

// New makes a packer.
func New() *Packer {
	return &Packer{
		encoder: sync.OnceValues(func() (*zstd.Encoder, error) {
			return zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(window),
				zstd.WithAllLitEntropyCompression(true), // or base64 would stay as it is
				zstd.WithEncoderCRC(false))              // TLS vouches for what arrives
		}),
		decoder: sync.OnceValues(func() (*zstd.Decoder, error) {
			return zstd.NewReader(nil, zstd.WithDecodeAllCapLimit(true), zstd.WithDecoderMaxWindow(window))
		}),
	}
}

// Pack appends b to dst, packed; ok is false where that saves too little, and dst is as it
// was.
func (p *Packer) Pack(dst, b []byte) (packed []byte, ok bool) {
	if len(b) < shortest {
		return dst, false
	}
	e, err := p.encoder()
	if err != nil {
		return dst, false
	}
	packed = e.EncodeAll(b, dst)
	if len(packed)-len(dst) > len(b)-len(b)/worth {
		return packed[:len(dst)], false
	}
	return packed, true
}

// Unpack is what was packed, size bytes long. It takes no more memory than that,
// whatever b says: who calls bounds size.
func (p *Packer) Unpack(b []byte, size int) ([]byte, error) {
	d, err := p.decoder()
	if err != nil {
		return nil, err
	}
	out, err := d.DecodeAll(b, make([]byte, 0, size))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	if len(out) != size {
		return nil, fmt.Errorf("%w: got %d bytes, expected %d", ErrMalformed, len(out), size)
	}
	return out, nil
}
