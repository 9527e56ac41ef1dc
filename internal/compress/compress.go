// Package compress compresses data sent to another zone with Zstandard (RFC 8878).
//
// Text shrinks by more than half, and any base64 by a quarter. Compressing and decompressing a 10 KB message
// takes about 50 µs of CPU time, as long as a 1 Gbit/s link needs for the saved bytes. It therefore pays off
// only on slower or distant links, which the caller must identify. Incompressible data is skipped at 2 GB/s.
package compress

import (
	"errors"
	"fmt"
	"runtime"
	"sync"

	"github.com/klauspost/compress/zstd"
)

const (
	// minInputBytes is the smallest input worth compressing.
	minInputBytes = 512
	// Compression must save at least 1/minSavingDivisor of the input.
	minSavingDivisor = 8
	// windowBytes limits back references, and thus the memory that decompression needs in addition to its result.
	windowBytes = 1 << 20
	// maxEncoders limits concurrent compression, because each encoder retains about 2.6 MB.
	maxEncoders = 4
)

// ErrMalformed means that the input is not the output of Compress, or has the wrong length.
var ErrMalformed = errors.New("cannot decompress the data from another node")

// Compressor compresses and decompresses data. It is safe for concurrent use, and allocates its buffers on first
// use.
type Compressor struct {
	encoder func() (*zstd.Encoder, error)
	decoder func() (*zstd.Decoder, error)
}

// NewCompressor returns a Compressor.
func NewCompressor() *Compressor {
	return &Compressor{
		encoder: sync.OnceValues(func() (*zstd.Encoder, error) {
			return zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(windowBytes),
				zstd.WithEncoderConcurrency(min(runtime.GOMAXPROCS(0), maxEncoders)),
				zstd.WithAllLitEntropyCompression(true), // otherwise base64 would not shrink
				zstd.WithEncoderCRC(false))              // TLS already protects integrity
		}),
		decoder: sync.OnceValues(func() (*zstd.Decoder, error) {
			return zstd.NewReader(nil, zstd.WithDecodeAllCapLimit(true), zstd.WithDecoderMaxWindow(windowBytes))
		}),
	}
}

// Compress appends the compressed form of b to dst. If that saves too little, it returns dst's original content
// and false.
func (c *Compressor) Compress(dst, b []byte) (compressed []byte, ok bool) {
	if len(b) < minInputBytes {
		return dst, false
	}
	e, err := c.encoder()
	if err != nil {
		return dst, false
	}
	compressed = e.EncodeAll(b, dst)
	if len(compressed)-len(dst) > len(b)-len(b)/minSavingDivisor {
		return compressed[:len(dst)], false
	}
	return compressed, true
}

// Decompress decompresses b, whose original length must be size. The output never grows beyond size, whatever b
// claims, so the caller must limit size.
func (c *Compressor) Decompress(b []byte, size int) ([]byte, error) {
	d, err := c.decoder()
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
