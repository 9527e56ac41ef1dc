package backup

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"math"
	"slices"
	"time"

	"quorumta/cluster/store/snapshot"
	"quorumta/internal/encryption"
)

const (
	magic            = "QTBK"
	plainVersion     = 1
	metadataVersion  = 2 // adds the cluster metadata
	attachedVersion  = 3 // adds the attachment
	encryptedVersion = 4 // adds the keys
	fixedHeaderSize  = 4 + 2 + 8 + 2
	sectionTag       = 'S'
	sectionSize      = 1 + 8
	trailerTag       = 'E'
	checksumSize     = 4
	maxMetadataBytes = 256 << 20 // maxMetadataBytes is in bytes; it is read into memory
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// appendChecksum appends the CRC32C of b to b.
func appendChecksum(b []byte) []byte {
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// Source is a snapshot of one shard's state: a store.View, or a file fetched from another member. It is used
// by one goroutine.
type Source interface {
	// Size returns the exact length of what WriteTo writes.
	Size() (int64, error)
	// WriteTo writes a snapshot stream.
	WriteTo(w io.Writer) (int64, error)
}

// Options configures a Writer. Only Cluster and CreatedAt are required.
type Options struct {
	Cluster string
	// CreatedAt is the time at which the backup started, for information only.
	CreatedAt time.Time
	// BytesPerSecond limits writing to this many bytes per second; 0 means unlimited.
	BytesPerSecond int64
	// Metadata is opaque cluster metadata to store with the shards, or "".
	Metadata string
	// Attachment is opaque data that is too large to be held in memory, or nil.
	Attachment Source
	// Keys names the keys that the backup needs. If there are any, Ring must have the first to encrypt Attachment.
	Keys KeyList
	Ring *encryption.Ring
	// FormerKeys names the keys that must not become active again. It is stored only with Keys.
	FormerKeys KeyList
}

// Section describes one shard in a backup.
type Section struct {
	snapshot.Header
	// Size is the length of the stream in bytes.
	Size int64
	// Pairs is the number of keys, and Digest the snapshot.Digest of the pairs, as shown by `cluster digest
	// --deep`.
	Pairs  uint64
	Digest [32]byte
}

// Writer writes a backup. It is not safe for concurrent use. After an error, the backup is unusable.
type Writer struct {
	w        io.Writer // the throttled destination
	hash     hash.Hash
	cluster  string
	sections []Section
	err      error
}

// NewWriter writes the header and returns a Writer. ctx applies to the whole backup.
func NewWriter(ctx context.Context, w io.Writer, o Options) *Writer {
	out := &Writer{w: snapshot.NewThrottledWriter(ctx, w, o.BytesPerSecond), hash: sha256.New(), cluster: o.Cluster}
	if len(o.Cluster) > math.MaxUint16 {
		out.err = fmt.Errorf("cannot write the backup: the cluster ID has an invalid length (%d bytes)", len(o.Cluster))
		return out
	}
	if len(o.Metadata) > maxMetadataBytes {
		out.err = fmt.Errorf("cannot write the backup: its metadata has %d bytes, but the limit is %d", len(o.Metadata), maxMetadataBytes)
		return out
	}
	version := uint16(plainVersion)
	if o.Metadata != "" {
		version = metadataVersion
	}
	if o.Attachment != nil {
		version = attachedVersion
	}
	if o.Keys != "" {
		version = encryptedVersion
	}
	if o.Keys != "" && o.Attachment != nil {
		o.Attachment, out.err = encryptSource(o.Attachment, o.Ring, Header{Cluster: o.Cluster, CreatedAt: o.CreatedAt, Keys: o.Keys})
	}
	b := binary.BigEndian.AppendUint16([]byte(magic), version)
	b = binary.BigEndian.AppendUint64(b, uint64(o.CreatedAt.UnixNano()))
	b = binary.BigEndian.AppendUint16(b, uint16(len(o.Cluster)))
	out.write(appendChecksum(append(b, o.Cluster...)))
	if version >= metadataVersion {
		out.writeMetadata(o.Metadata)
	}
	if version >= encryptedVersion {
		out.writeMetadata(encodeKeys(o.Keys, o.FormerKeys))
	}
	if o.Attachment != nil && out.err == nil {
		out.err = out.attach(o.Attachment)
	} else if version >= attachedVersion {
		out.write(appendChecksum(make([]byte, 8))) // an empty attachment
	}
	return out
}

// writeMetadata writes a string with its length and checksums.
func (w *Writer) writeMetadata(text string) {
	w.write(appendChecksum(binary.BigEndian.AppendUint32(nil, uint32(len(text)))))
	w.write(appendChecksum([]byte(text)))
}

// attach writes the attachment.
func (w *Writer) attach(source Source) error {
	size, err := source.Size()
	if err != nil {
		return err
	}
	w.write(appendChecksum(binary.BigEndian.AppendUint64(nil, uint64(size))))
	if w.err != nil {
		return w.err
	}
	n, err := source.WriteTo(io.MultiWriter(w.w, w.hash))
	if err == nil && n != size {
		err = fmt.Errorf("the backup's attachment has %d bytes instead of %d", n, size)
	}
	return err
}

// write writes b and adds it to the digest, unless an earlier write has failed.
func (w *Writer) write(b []byte) {
	if w.err == nil {
		_, w.err = io.MultiWriter(w.hash, w.w).Write(b)
	}
}

// Add writes one shard. It verifies the stream while copying it, so that the backup is known to be restorable.
func (w *Writer) Add(source Source) (Section, error) {
	if w.err != nil {
		return Section{}, w.err
	}
	section, err := w.add(source)
	if err != nil {
		w.err = fmt.Errorf("cannot back up shard %d: %w", section.Shard, err)
		return Section{}, w.err
	}
	w.sections = append(w.sections, section)
	return section, nil
}

// add implements Add.
func (w *Writer) add(source Source) (Section, error) {
	size, err := source.Size()
	if err != nil {
		return Section{}, err
	}
	w.write(appendChecksum(binary.BigEndian.AppendUint64([]byte{sectionTag}, uint64(size))))
	if w.err != nil {
		return Section{}, w.err
	}
	v := startVerifier()
	n, err := source.WriteTo(io.MultiWriter(w.w, w.hash, v.pipe))
	section, verifyErr := v.finish(err)
	switch {
	case err != nil:
		return section, err
	case verifyErr != nil:
		return section, verifyErr
	case n != size:
		return section, fmt.Errorf("the shard's snapshot has %d bytes instead of %d", n, size)
	case section.Cluster != w.cluster:
		return section, fmt.Errorf("the shard belongs to cluster %q, but the backup belongs to cluster %q", section.Cluster, w.cluster)
	case hasShard(w.sections, section.Shard):
		return section, errors.New("internal error: the shard was added to the backup twice")
	}
	section.Size = size
	return section, nil
}

// hasShard reports whether sections includes the shard.
func hasShard(sections []Section, shard uint16) bool {
	return slices.ContainsFunc(sections, func(s Section) bool { return s.Shard == shard })
}

// verifier checks a stream while it is being copied.
type verifier struct {
	pipe    *io.PipeWriter
	done    chan struct{}
	section Section
	err     error
}

// startVerifier starts a goroutine that verifies the stream written to the verifier's pipe.
func startVerifier() *verifier {
	r, w := io.Pipe()
	v := &verifier{pipe: w, done: make(chan struct{})}
	go func() {
		defer close(v.done)
		v.section, v.err = readSection(r)
		_ = r.CloseWithError(v.err) // never fails
	}()
	return v
}

// finish closes the pipe with the copy's error, if any, and returns the result of the verification.
func (v *verifier) finish(err error) (Section, error) {
	_ = v.pipe.CloseWithError(err) // never fails
	<-v.done
	return v.section, v.err
}

// readSection verifies a whole stream and returns its header, pair count and digest.
func readSection(r io.Reader) (s Section, err error) {
	in := snapshot.NewReader(r)
	s.Header, err = in.Header()
	if err != nil {
		return s, err
	}
	if err := in.Verify(); err != nil {
		return s, err
	}
	s.Pairs, s.Digest = in.Sum()
	return s, nil
}

// Close writes the trailer, without which the backup is incomplete, and returns the sections. It neither syncs
// nor closes the destination.
func (w *Writer) Close() ([]Section, error) {
	b := binary.BigEndian.AppendUint32([]byte{trailerTag}, uint32(len(w.sections)))
	w.write(b)
	w.write(w.hash.Sum(nil))
	if w.err != nil {
		return nil, fmt.Errorf("error writing the backup: %w", w.err)
	}
	return w.sections, nil
}
