package backup

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"strings"

	"quorumta/internal/encryption"
)

// chunkSize is the amount of an attachment that is encrypted at a time, in bytes.
const chunkSize = 256 << 10

// KeyList names the encryption keys that a backup needs, starting with the one that was active. It is a string
// of IDs, separated by spaces, and empty for a backup of a cluster without encryption.
type KeyList string

// ListKeys returns the list of the given keys.
func ListKeys(ids []encryption.KeyID) KeyList { return KeyList(strings.Trim(fmt.Sprint(ids), "[]")) }

// IDs returns the keys in the list.
func (l KeyList) IDs() (ids []encryption.KeyID) {
	for text := range strings.FieldsSeq(string(l)) {
		if id, err := encryption.ParseKeyID(text); err == nil {
			ids = append(ids, id)
		}
	}
	return ids
}

// retiredSeparator separates the needed keys from the former ones in the header, and precedes each of the latter. Older
// versions skip words that are not key IDs.
const retiredSeparator = " retired:"

// encodeKeys returns the header's form of the needed and the former keys.
func encodeKeys(needed, former KeyList) string {
	return strings.Join(append([]string{string(needed)}, strings.Fields(string(former))...), retiredSeparator)
}

// decodeKeys parses the output of encodeKeys.
func decodeKeys(text string) (needed, former KeyList) {
	parts := strings.Split(text, retiredSeparator)
	return KeyList(parts[0]), KeyList(strings.Join(parts[1:], " "))
}

// attachmentCipher returns the cipher for an attachment whose encrypted form has the given size. It is bound to
// the backup and to that size, and each chunk to its position.
func attachmentCipher(ring *encryption.Ring, h Header, size int64) (encryption.Cipher, error) {
	key, err := ring.Key(h.Keys.IDs()[0])
	if err != nil {
		return encryption.Cipher{}, err
	}
	return key.Cipher(fmt.Sprintf("backup attachment %s %d %d", h.Cluster, h.CreatedAt.UnixNano(), size)), nil
}

// chunkLabel returns the label of an attachment's chunk.
func chunkLabel(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }

// encryptedSource is a Source that encrypts another.
type encryptedSource struct {
	plain  Source
	size   int64
	cipher encryption.Cipher
}

// encryptSource returns the encrypted form of an attachment.
func encryptSource(plain Source, ring *encryption.Ring, h Header) (Source, error) {
	size, err := plain.Size()
	if err != nil {
		return nil, err
	}
	s := &encryptedSource{plain: plain, size: size + (size+chunkSize-1)/chunkSize*encryption.Overhead}
	s.cipher, err = attachmentCipher(ring, h, s.size)
	return s, err
}

// Size implements Source.
func (s *encryptedSource) Size() (int64, error) { return s.size, nil }

// WriteTo implements Source.
func (s *encryptedSource) WriteTo(w io.Writer) (int64, error) {
	out := &chunkWriter{w: w, cipher: s.cipher}
	_, err := s.plain.WriteTo(out)
	if err == nil && len(out.pending) > 0 {
		err = out.flush()
	}
	return out.written, err
}

// chunkWriter encrypts its input in chunks of chunkSize.
type chunkWriter struct {
	w       io.Writer
	cipher  encryption.Cipher
	pending []byte
	chunks  uint64
	written int64
}

// Write implements io.Writer.
func (c *chunkWriter) Write(p []byte) (n int, err error) {
	for n < len(p) && err == nil {
		take := min(chunkSize-len(c.pending), len(p)-n)
		c.pending = append(c.pending, p[n:n+take]...)
		n += take
		if len(c.pending) == chunkSize {
			err = c.flush()
		}
	}
	return n, err
}

// flush encrypts and writes the pending input.
func (c *chunkWriter) flush() error {
	n, err := c.w.Write(c.cipher.Seal(nil, c.pending, chunkLabel(c.chunks)))
	c.pending = c.pending[:0]
	c.chunks++
	c.written += int64(n)
	return err
}

// DecryptedAttachment is like Attachment, but decrypts the data if the backup is encrypted. It must be called
// before any of the attachment has been read, and fails with encryption.ErrNoKey if ring lacks the key.
func (r *Reader) DecryptedAttachment(ring *encryption.Ring) (io.Reader, error) {
	if r.header.Keys == "" || r.sections > 0 || r.rest.N == 0 {
		return r.Attachment(), nil
	}
	cipher, err := attachmentCipher(ring, r.header, r.rest.N)
	if err != nil {
		return nil, err
	}
	return &chunkReader{stored: r.rest, cipher: cipher}, nil
}

// chunkReader decrypts what a chunkWriter has written.
type chunkReader struct {
	stored *io.LimitedReader
	cipher encryption.Cipher
	plain  bytes.Reader
	chunks uint64
}

// Read implements io.Reader.
func (c *chunkReader) Read(p []byte) (int, error) {
	if c.plain.Len() == 0 && c.stored.N > 0 {
		chunk := make([]byte, min(c.stored.N, chunkSize+encryption.Overhead))
		_, err := io.ReadFull(c.stored, chunk)
		if err == nil {
			chunk, err = c.cipher.Open(chunk, chunkLabel(c.chunks))
		}
		if err != nil {
			return 0, damagedf("cannot decrypt the attachment: %v", err) // an io.EOF must not match
		}
		c.plain.Reset(chunk)
		c.chunks++
	}
	return c.plain.Read(p)
}
