package backup

import (
	"encoding/binary"
	"hash/crc32"
	"io"

	"quorumta/cluster/store/snapshot"
)

// Open returns a backup's header and an index of each shard, for random access without restoring it. It
// detects truncation. An index panics with an error when it reads damaged data; only Verify finds all damage.
func Open(r io.ReaderAt, size int64) (Header, []*snapshot.Index, error) {
	in, err := NewReader(io.NewSectionReader(r, 0, size))
	if err != nil {
		return Header{}, nil, err
	}
	offset := in.start
	var shards []*snapshot.Index
	for {
		head := make([]byte, sectionSize+checksumSize)
		if _, err := r.ReadAt(head, offset); err != nil {
			return in.header, nil, damagedf("the file ends after section %d: %w", len(shards), err)
		}
		if head[0] == trailerTag {
			if n := binary.BigEndian.Uint32(head[1:]); int(n) != len(shards) || offset+1+4+32 != size { // the trailer: tag, number of sections, SHA-256
				return in.header, nil, damagedf("the data is not the expected length")
			}
			return in.header, shards, nil
		}
		length := binary.BigEndian.Uint64(head[1:])
		offset += int64(len(head))
		sum := binary.BigEndian.Uint32(head[sectionSize:])
		if head[0] != sectionTag || sum != crc32.Checksum(head[:sectionSize], castagnoli) || length > uint64(size-offset) {
			return in.header, nil, damagedf("section %d is truncated or damaged", len(shards)+1)
		}
		x, err := snapshot.NewIndex(io.NewSectionReader(r, offset, int64(length)), int64(length))
		if err != nil {
			return in.header, nil, damagedf("section %d: %w", len(shards)+1, err)
		}
		shards = append(shards, x)
		offset += int64(length)
	}
}
