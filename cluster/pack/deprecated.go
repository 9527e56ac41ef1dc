package pack

// Packer is the former name of Compressor.
//
// Deprecated: Use [Compressor].
type Packer = Compressor

// Pack is the former name of Compress.
//
// Deprecated: Use [Compressor.Compress].
func (c *Compressor) Pack(dst, b []byte) (packed []byte, ok bool) { return c.Compress(dst, b) }

// Unpack is the former name of Decompress.
//
// Deprecated: Use [Compressor.Decompress].
func (c *Compressor) Unpack(b []byte, size int) ([]byte, error) { return c.Decompress(b, size) }
