package content

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"quorumta/internal/compress"
	"quorumta/internal/encryption"
	"quorumta/mail"
	"quorumta/queue/event"
)

// An encrypted message has its own cipher, whose context is the message's ID. Each part of the content is one
// chunk, so neither side ever holds more than a part:
//
//	| original length if the data is compressed, otherwise 0 | nonce | data | tag |
//	| 4 BE                                                   | 12    |      | 16  |
//
// A chunk's label is "c", the part's number and the length field. The private fields of the Accepted event are
// sealed with the label "p", the number of parts and the content's size. A chunk therefore cannot be moved to
// another message or position, and a message cannot be shortened.
const chunkHeaderSize = event.ChunkOverhead - encryption.Overhead

// Crypter encrypts and decrypts content. It is safe for concurrent use.
type Crypter struct{ compressor *compress.Compressor }

// NewCrypter returns a Crypter.
func NewCrypter() *Crypter { return &Crypter{compressor: compress.NewCompressor()} }

// HasContent reports whether an event carries message content.
func HasContent(ev event.Event) bool {
	return ev.Kind() == event.KindAccepted || ev.Kind() == event.KindBodyPart
}

// Encrypt returns a copy of a group of plaintext events in which all content is encrypted. If compress is set, it
// compresses the content first, because the network cannot compress ciphertext.
func (c *Crypter) Encrypt(key *encryption.Key, g event.Group, compress bool) event.Group {
	g.Events = slices.Clone(g.Events)
	for i, ev := range g.Events {
		switch e := ev.(type) {
		case *event.BodyPart:
			part := *e
			part.KeyID = key.ID()
			part.Size = uint32(len(e.Content))
			part.Content = c.sealChunk(cipherFor(key, g.ID), e.N, e.Content, compress)
			g.Events[i] = &part
		case *event.Accepted:
			a := *e
			cipher := cipherFor(key, e.ID)
			private := cipher.Seal(nil, a.TakePrivate(), privateLabel(e))
			a.Encryption = event.Encryption{Key: key.ID(), Private: private}
			if a.Parts == 0 {
				a.Content = c.sealChunk(cipher, 0, e.Content, compress)
			}
			g.Events[i] = &a
		}
	}
	return g
}

// sealChunk returns the stored form of part n.
func (c *Crypter) sealChunk(cipher encryption.Cipher, n uint32, part []byte, compress bool) []byte {
	var uncompressedSize uint32
	if compress {
		if compressed, ok := c.compressor.Compress(make([]byte, 0, len(part)), part); ok {
			uncompressedSize = uint32(len(part))
			part = compressed
		}
	}
	chunk := binary.BigEndian.AppendUint32(make([]byte, 0, len(part)+event.ChunkOverhead), uncompressedSize)
	return cipher.Seal(chunk, part, chunkLabel(n, uncompressedSize))
}

// Decrypt returns the plaintext of part n of a message. key is the message's key, or nil if it is not encrypted.
// The error is encryption.ErrCorrupt.
func (c *Crypter) Decrypt(key *encryption.Key, id mail.MessageID, n uint32, stored []byte) ([]byte, error) {
	if key == nil {
		return stored, nil
	}
	if len(stored) < chunkHeaderSize {
		return nil, encryption.ErrCorrupt
	}
	uncompressedSize := binary.BigEndian.Uint32(stored)
	part, err := cipherFor(key, id).Open(stored[chunkHeaderSize:], chunkLabel(n, uncompressedSize))
	if err != nil || uncompressedSize == 0 {
		return part, err
	}
	part, err = c.compressor.Decompress(part, int(min(uncompressedSize, event.MaxPartBytes)))
	if err != nil {
		return nil, errors.Join(encryption.ErrCorrupt, err)
	}
	return part, nil
}

// DecryptPrivateFields restores the private fields of an encrypted message, and returns its key for Decrypt. The key is nil if
// the message is not encrypted. It fails with encryption.ErrNoKey or encryption.ErrCorrupt, and then leaves a
// unchanged. It modifies no memory that a copy of a shares.
func DecryptPrivateFields(ring *encryption.Ring, a *event.Accepted) (*encryption.Key, error) {
	if !a.IsEncrypted() {
		return nil, nil
	}
	key, err := ring.Key(a.Encryption.Key)
	if err == nil && a.HasEncryptedPrivateFields() {
		err = decryptPrivateFieldsWith(key, a)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot decrypt message %s: %w", a.ID, err)
	}
	return key, nil
}

// decryptPrivateFieldsWith decrypts the private fields of a.
func decryptPrivateFieldsWith(key *encryption.Key, a *event.Accepted) error {
	private, err := cipherFor(key, a.ID).Open(a.Encryption.Private, privateLabel(a))
	if err != nil {
		return err
	}
	if err := a.RestorePrivate(private); err != nil {
		return errors.Join(encryption.ErrCorrupt, err)
	}
	a.Encryption.Private = nil
	return nil
}

// ConcatParts returns a reader over the parts that load returns. It verifies nothing, so load must.
func ConcatParts(parts uint32, load func(n uint32) ([]byte, error)) io.ReadCloser {
	return &partsReader{parts: parts, load: load}
}

// cipherFor returns a message's cipher.
func cipherFor(key *encryption.Key, id mail.MessageID) encryption.Cipher {
	return key.Cipher("message " + string(id))
}

// chunkLabel returns the authenticated label of part n.
func chunkLabel(n, uncompressedSize uint32) []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(append(make([]byte, 0, 9), 'c'), n), uncompressedSize)
}

// privateLabel returns the authenticated label of a message's private fields.
func privateLabel(a *event.Accepted) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint32(append(make([]byte, 0, 13), 'p'), a.Parts), uint64(a.Size))
}
