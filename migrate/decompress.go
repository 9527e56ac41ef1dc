package migrate

import (
	"bufio"
	"bytes"
	"compress/bzip2"
	"compress/gzip"
	"io"

	"github.com/klauspost/compress/zstd"
	"github.com/ulikunitz/xz"
)

// decompress returns a reader for the contents of f and a function that releases it. It detects gzip, bzip2,
// zstd and xz by their magic numbers.
func decompress(f *bufio.Reader) (text io.Reader, release func(), err error) {
	head, _ := f.Peek(6)
	release = func() {}
	switch {
	case bytes.HasPrefix(head, []byte("\x1f\x8b")):
		text, err = gzip.NewReader(f)
	case bytes.HasPrefix(head, []byte("BZh")):
		text = bzip2.NewReader(f)
	case bytes.HasPrefix(head, []byte("\x28\xb5\x2f\xfd")):
		var d *zstd.Decoder
		d, err = zstd.NewReader(f, zstd.WithDecoderConcurrency(1))
		if err == nil {
			text = d
			release = d.Close
		}
	case bytes.HasPrefix(head, []byte("\xfd7zXZ\x00")):
		text, err = xz.NewReader(f)
	default:
		text = f
	}
	return text, release, err
}
