package setup

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"io"
)

// compress makes the shared configuration fit in a joinResponse. It drops one that is too large even when compressed.
func (p *ConfigTemplate) compress() {
	if len(p.Shared) <= maxSharedConfigBytes {
		return
	}
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, _ = io.WriteString(w, p.Shared) // writing to memory cannot fail
	_ = w.Close()
	p.Shared = ""
	if base64.StdEncoding.EncodedLen(packed.Len()) <= maxSharedConfigBytes {
		p.SharedGzip = packed.Bytes()
	}
}

// decompress reverses compress. p may be nil. The size limit of a joinResponse bounds the result.
func (p *ConfigTemplate) decompress() error {
	if p == nil || len(p.SharedGzip) == 0 {
		return nil
	}
	r, err := gzip.NewReader(bytes.NewReader(p.SharedGzip))
	if err != nil {
		return err
	}
	text, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	p.Shared = string(text)
	p.SharedGzip = nil
	return nil
}
