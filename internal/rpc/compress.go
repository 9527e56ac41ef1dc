package rpc

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io"
)

const (
	// maxUncompressed is the largest response that is sent uncompressed. The transport's limit is 16 MiB,
	// which a message to a long list can exceed. Smaller responses are never compressed, because older
	// versions cannot decompress them.
	maxUncompressed = 15 << 20
	// maxDecompressed limits the size of a decompressed response.
	maxDecompressed = 1 << 30
)

// gzipMagic starts every compressed response (RFC 1952, section 2.3.1), and never starts JSON.
const gzipMagic = "\x1f\x8b"

// compress returns b compressed with gzip.
func compress(b []byte) ([]byte, error) {
	var out bytes.Buffer
	w, err := gzip.NewWriterLevel(&out, gzip.BestSpeed)
	if err != nil {
		return nil, err
	}
	_, err = w.Write(b)
	err = errors.Join(err, w.Close())
	if err != nil {
		return nil, err
	}
	return out.Bytes(), nil
}

// decompress returns b decompressed, or unchanged if it is not gzip data.
func decompress(b []byte) ([]byte, error) {
	if !bytes.HasPrefix(b, []byte(gzipMagic)) {
		return b, nil
	}
	r, err := gzip.NewReader(bytes.NewReader(b))
	if err != nil {
		return nil, err
	}
	return io.ReadAll(io.LimitReader(r, maxDecompressed))
}
