package snapshot

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/hashicorp/raft"
)

// Metadata describes a snapshot. A snapshot exists only once its metadata file does. The file "<id>.label" contains:
//
//	magic 4 · version 2 · kind 1 · snapshot version 2 · index 8 · term 8 ·
//	configuration index 8 · size of the data 8 · state ID 16 · configuration
//	(as raft encodes it) · CRC32C 4
//
// Numbers are big-endian, and the checksum covers all preceding bytes. The ID consists of the snapshot's
// sequence number in 16 hexadecimal digits, its term and its index.
type Metadata struct {
	Seq         uint64
	Kind        Kind
	Version     raft.SnapshotVersion
	Index, Term uint64
	Config      raft.Configuration
	ConfigIndex uint64
	Size        int64 // of the received data
	StateID     [16]byte
}

// ErrMetadataDamaged means that the newest metadata is unreadable, so the state cannot be checked against it. The replica
// must be rebuilt.
var ErrMetadataDamaged = errors.New("the snapshot metadata is damaged")

// Kind distinguishes snapshots with and without data.
type Kind byte

const (
	// KindMetadataOnly is a metadata-only snapshot. The state itself is durable up to its index.
	KindMetadataOnly Kind = 1
	// KindReceived is a snapshot with data from another member.
	KindReceived Kind = 2
)

const (
	metadataMagic     = "QTSL"
	metadataVersion   = 1
	metadataFixedSize = 4 + 2 + 1 + 2 + 4*8 + 16
	metadataSuffix    = ".label"
	dataSuffix        = ".data"
	tempSuffix        = ".tmp"
)

// ID returns the snapshot's ID for Raft.
func (metadata *Metadata) ID() string {
	return fmt.Sprintf("%016x-%d-%d", metadata.Seq, metadata.Term, metadata.Index)
}

// Meta converts the metadata to Raft's metadata. For a metadata-only snapshot, Size is 0.
func (metadata *Metadata) Meta() *raft.SnapshotMeta {
	return &raft.SnapshotMeta{
		Version:            metadata.Version,
		ID:                 metadata.ID(),
		Index:              metadata.Index,
		Term:               metadata.Term,
		Configuration:      metadata.Config,
		ConfigurationIndex: metadata.ConfigIndex,
		Size:               metadata.Size,
	}
}

// encode returns the contents of the metadata file.
func (metadata *Metadata) encode() []byte {
	b := append(make([]byte, 0, 512), metadataMagic...)
	b = binary.BigEndian.AppendUint16(b, metadataVersion)
	b = append(b, byte(metadata.Kind))
	b = binary.BigEndian.AppendUint16(b, uint16(metadata.Version))
	for _, n := range []uint64{metadata.Index, metadata.Term, metadata.ConfigIndex, uint64(metadata.Size)} {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	b = append(b, metadata.StateID[:]...)
	b = append(b, raft.EncodeConfiguration(metadata.Config)...)
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// decodeMetadata is the inverse of encode. It leaves Seq unset, since that comes from the file name.
func decodeMetadata(b []byte) (metadata *Metadata, err error) {
	n := len(b) - 4
	switch {
	case n < metadataFixedSize || string(b[:4]) != metadataMagic || binary.BigEndian.Uint32(b[n:]) != crc32.Checksum(b[:n], castagnoli):
		return nil, ErrMetadataDamaged
	case binary.BigEndian.Uint16(b[4:]) != metadataVersion || (Kind(b[6]) != KindMetadataOnly && Kind(b[6]) != KindReceived):
		return nil, errors.New("the snapshot metadata requires a newer version of quorumta")
	}
	// Raft panics on an invalid configuration, which a good checksum should rule out.
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("the snapshot metadata has no valid Raft configuration: %v", r)
		}
	}()
	metadata = &Metadata{
		Kind:        Kind(b[6]),
		Version:     raft.SnapshotVersion(binary.BigEndian.Uint16(b[7:])),
		Index:       binary.BigEndian.Uint64(b[9:]),
		Term:        binary.BigEndian.Uint64(b[17:]),
		ConfigIndex: binary.BigEndian.Uint64(b[25:]),
		Size:        int64(binary.BigEndian.Uint64(b[33:])),
		Config:      raft.DecodeConfiguration(b[metadataFixedSize:n]),
		StateID:     [16]byte(b[41:]),
	}
	return metadata, nil
}
