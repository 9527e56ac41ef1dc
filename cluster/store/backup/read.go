package backup

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"time"
)

// ErrDamaged means that the file is not a backup, or is truncated or damaged. No part of it can be trusted.
var ErrDamaged = errors.New("the backup is damaged or incomplete; use another copy of it")

// Header describes a backup.
type Header struct {
	Cluster   string
	CreatedAt time.Time
	// Metadata is the cluster metadata from Options.Metadata.
	Metadata string
	// Keys names the encryption keys that the backup needs.
	Keys KeyList
	// FormerKeys is the list from Options.FormerKeys.
	FormerKeys KeyList
}

// Reader reads a backup one section at a time. It is not safe for concurrent use. Errors for damaged data wrap
// ErrDamaged.
type Reader struct {
	r        *bufio.Reader
	hash     hash.Hash
	header   Header
	sections uint32
	// start is the offset of the first section.
	start int64
	rest  *io.LimitedReader // the unread part of the attachment or the current section
}

// damagedf returns a formatted error that wraps ErrDamaged.
func damagedf(format string, args ...any) error {
	return fmt.Errorf("%w (%w)", ErrDamaged, fmt.Errorf(format, args...))
}

// NewReader reads and checks the backup's header.
func NewReader(r io.Reader) (*Reader, error) {
	in := &Reader{r: bufio.NewReaderSize(r, 64<<10), hash: sha256.New()}
	fixed := make([]byte, fixedHeaderSize)
	if err := in.readFull(fixed); err != nil {
		return nil, damagedf("cannot read the header: %w", err)
	}
	if string(fixed[:4]) != magic {
		return nil, damagedf("the file does not begin with the backup signature %q", magic)
	}
	v := binary.BigEndian.Uint16(fixed[4:])
	if v < plainVersion || v > encryptedVersion {
		return nil, fmt.Errorf("the backup has version %d; restore it with the newer version of quorumta that wrote it", v)
	}
	b, err := in.readChecked(fixed, int(binary.BigEndian.Uint16(fixed[fixedHeaderSize-2:])))
	if err != nil {
		return nil, damagedf("cannot read the header: %w", err)
	}
	in.header = Header{Cluster: string(b), CreatedAt: time.Unix(0, int64(binary.BigEndian.Uint64(fixed[6:]))).UTC()}
	in.start = int64(fixedHeaderSize + len(b) + checksumSize)
	if v >= metadataVersion {
		in.header.Metadata, err = in.readMetadata()
		if err != nil {
			return nil, damagedf("cannot read the backup's metadata: %w", err)
		}
		in.start += 4 + checksumSize + int64(len(in.header.Metadata)) + checksumSize
	}
	if v >= encryptedVersion {
		keys, err := in.readMetadata()
		in.header.Keys, in.header.FormerKeys = decodeKeys(keys)
		if err != nil || len(in.header.Keys.IDs()) == 0 {
			return nil, damagedf("cannot read the list of encryption keys: %w", cmp.Or(err, errors.New("it is empty")))
		}
		in.start += 4 + checksumSize + int64(len(keys)) + checksumSize
	}
	if v >= attachedVersion {
		length, err := in.readChecked(nil, 8)
		if err != nil {
			return nil, damagedf("cannot read the length of the attachment: %w", err)
		}
		in.rest = &io.LimitedReader{R: io.TeeReader(in.r, in.hash), N: int64(binary.BigEndian.Uint64(length))}
		in.start += 8 + checksumSize + in.rest.N
	}
	return in, nil
}

// Attachment returns the data of Options.Attachment as it is stored. It is empty if there is none, or once Next has been called.
func (r *Reader) Attachment() io.Reader {
	if r.rest == nil || r.sections > 0 {
		return bytes.NewReader(nil)
	}
	return r.rest
}

// readMetadata reads what Writer.writeMetadata has written.
func (r *Reader) readMetadata() (string, error) {
	length, err := r.readChecked(nil, 4)
	if err != nil {
		return "", err
	}
	n := binary.BigEndian.Uint32(length)
	if n > maxMetadataBytes {
		return "", fmt.Errorf("the backup's metadata has %d bytes, but the limit is %d", n, maxMetadataBytes)
	}
	b, err := r.readChecked(nil, int(n))
	return string(b), err
}

// readFull fills b and adds it to the digest. End of file is an error.
func (r *Reader) readFull(b []byte) error {
	_, err := io.ReadFull(r.r, b)
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF // io.EOF would signal a complete backup
	}
	if err != nil {
		return err
	}
	_, _ = r.hash.Write(b) // a hash never fails
	return nil
}

// readChecked reads n bytes and verifies the following checksum, which covers prefix and those bytes.
func (r *Reader) readChecked(prefix []byte, n int) ([]byte, error) {
	b := make([]byte, n+checksumSize)
	if err := r.readFull(b); err != nil {
		return nil, err
	}
	if binary.BigEndian.Uint32(b[n:]) != crc32.Update(crc32.Checksum(prefix, castagnoli), castagnoli, b[:n]) {
		return nil, errors.New("the data does not match its checksum")
	}
	return b[:n], nil
}

// Header returns the backup's header.
func (r *Reader) Header() Header { return r.header }

// Next returns the next shard's stream, which is valid until the next call. If it is not read to the end, its
// damage may go unnoticed until the trailer. After the last stream, Next verifies the trailer and returns
// io.EOF.
func (r *Reader) Next() (io.Reader, error) {
	if r.rest != nil {
		if _, err := io.Copy(io.Discard, r.rest); err != nil {
			return nil, damagedf("section %d: %w", r.sections, err)
		}
		if r.rest.N > 0 {
			return nil, damagedf("section %d is truncated", r.sections)
		}
		r.rest = nil
	}
	tag := make([]byte, 1)
	if err := r.readFull(tag); err != nil {
		return nil, damagedf("the file ends after section %d: %w", r.sections, err)
	}
	switch tag[0] {
	case sectionTag:
		b, err := r.readChecked(tag, sectionSize-1)
		if err != nil {
			return nil, damagedf("cannot read the header of section %d: %w", r.sections+1, err)
		}
		r.sections++
		r.rest = &io.LimitedReader{R: io.TeeReader(r.r, r.hash), N: int64(binary.BigEndian.Uint64(b))}
		return r.rest, nil
	case trailerTag:
		return nil, r.checkTrailer()
	}
	return nil, damagedf("unknown section type %d", tag[0])
}

// checkTrailer reads the trailer and returns io.EOF if it matches the data read.
func (r *Reader) checkTrailer() error {
	count := make([]byte, 4)
	if err := r.readFull(count); err != nil {
		return damagedf("cannot read the trailer: %w", err)
	}
	sum := r.hash.Sum(nil)
	digest := make([]byte, len(sum))
	if err := r.readFull(digest); err != nil {
		return damagedf("cannot read the trailer: %w", err)
	}
	switch n := binary.BigEndian.Uint32(count); {
	case n != r.sections:
		return damagedf("the file has %d sections instead of %d", r.sections, n)
	case !bytes.Equal(sum, digest):
		return damagedf("the overall checksum does not match")
	}
	switch _, err := r.r.ReadByte(); {
	case err == nil:
		return damagedf("unexpected data after the end marker")
	case !errors.Is(err, io.EOF):
		return damagedf("cannot read past the end marker: %w", err)
	}
	return io.EOF
}

// Verify reads a whole backup and returns its header and sections. A backup must be verified before it is
// restored.
func Verify(r io.Reader) (Header, []Section, error) {
	in, err := NewReader(r)
	if err != nil {
		return Header{}, nil, err
	}
	var sections []Section
	for {
		from, err := in.Next()
		if err == io.EOF {
			return in.header, sections, nil
		}
		if err != nil {
			return Header{}, nil, err
		}
		size := in.rest.N
		section, err := readSection(from)
		switch {
		case err != nil:
			return Header{}, nil, damagedf("section %d: %v", in.sections, err)
		case section.Cluster != in.header.Cluster || hasShard(sections, section.Shard):
			return Header{}, nil, damagedf("section %d belongs to another cluster or repeats a shard", in.sections)
		}
		section.Size = size
		sections = append(sections, section)
	}
}

// StateID returns the state ID for a shard restored into cluster. It is the same on all members that restore
// the same backup, and differs between clusters and between backups.
func StateID(cluster string, s Section) (stateID [16]byte) {
	b := append([]byte("quorumta lineage\x00"), cluster...)
	b = append(b, 0)
	b = binary.BigEndian.AppendUint16(b, s.Shard)
	b = append(b, s.StateID[:]...)
	b = binary.BigEndian.AppendUint64(b, s.Applied)
	b = append(b, s.Digest[:]...)
	sum := sha256.Sum256(b)
	copy(stateID[:], sum[:])
	return stateID
}
