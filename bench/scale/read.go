package scale

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
)

// A backup has this layout, with sizes in bytes:
//
//	header   magic 4 · version 2 · creation time 8 · length of cluster 2 · cluster · CRC32C 4
//	kept     length 4 · CRC32C 4 · metadata · CRC32C 4; from version 2
//	attached length 8 · CRC32C 4 · data; in version 3
//	section  'S' 1 · length of stream 8 · CRC32C 4 · stream
//	trailer  'E' 1 · number of sections 4 · SHA-256 of all preceding bytes 32
//
// Each stream has this layout:
//
//	header   magic 4 · version 2 · shard and position 66 · length of cluster 2 · cluster · CRC32C 4
//	frame    length 4 · pairs · CRC32C 4
//	pair     uvarint length of key · key · uvarint length of value · value
//	trailer  0 4 · number of pairs 8 · SHA-256 of the pairs 32 · CRC32C 4
const (
	backupMagic   = "QTBK\x00\x01"
	streamMagic   = "QTSS\x00\x02"
	backupFixed   = 4 + 2 + 8
	streamFixed   = 4 + 2 + 66
	sumSize       = 4
	digestSize    = 32
	sectionTag    = 'S'
	sectionHead   = 1 + 8 + sumSize
	trailerTag    = 'E'
	streamTrailer = 4 + 8 + digestSize + sumSize
)

// errBackupFormat means that a backup is truncated or has an unknown format. Checksums are not verified here,
// because the backup command has already done so.
var errBackupFormat = errors.New("the backup is incomplete, or in a format that this version of bench does not support")

// backupRow is a key-value pair of a shard's state.
type backupRow struct{ key, value []byte }

// size returns the encoded length of the pair in a stream.
func (r backupRow) size() int64 {
	return int64(uvarintLen(len(r.key)) + len(r.key) + uvarintLen(len(r.value)) + len(r.value))
}

func uvarintLen(n int) int { return len(binary.AppendUvarint(nil, uint64(n))) }

// backupSection is one shard's part of a backup.
type backupSection struct {
	// header is the stream header, including its checksum.
	header []byte
	// rows are sorted by key.
	rows []backupRow
}

// readBackup parses a whole backup file. The returned header is everything before the first section.
func readBackup(path string) (header []byte, sections []backupSection, err error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, nil, err
	}
	c := &backupCursor{rest: text}
	header = c.takeBackupHeader()
	for c.ok() && c.rest[0] == sectionTag {
		n := binary.BigEndian.Uint64(c.take(sectionHead)[1:])
		stream := &backupCursor{rest: c.take(int(min(n, uint64(len(text)))))}
		s := backupSection{header: stream.takeHeader(streamMagic, streamFixed)}
		s.rows = stream.takeRows()
		c.failed = c.failed || stream.failed || len(stream.rest) != 0
		sections = append(sections, s)
	}
	if tag := c.take(1); c.failed || tag[0] != trailerTag || len(sections) == 0 {
		return nil, nil, fmt.Errorf("read %s: %w", path, errBackupFormat)
	}
	return header, sections, nil
}

// backupCursor parses a byte slice. Reading past the end returns zeros and sets bad.
type backupCursor struct {
	rest   []byte
	failed bool
}

// ok reports whether unread bytes remain and no read has failed.
func (c *backupCursor) ok() bool { return !c.failed && len(c.rest) > 0 }

// take consumes and returns the next n bytes.
func (c *backupCursor) take(n int) []byte {
	if n < 0 || n > len(c.rest) {
		c.failed = true
		c.rest = nil
		return make([]byte, max(n, 0))
	}
	b := c.rest[:n:n]
	c.rest = c.rest[n:]
	return b
}

// takeHeader consumes and returns a header: fixed bytes that start with magic, the cluster name and a
// checksum.
func (c *backupCursor) takeHeader(magic string, fixed int) []byte {
	all := c.rest
	begin := c.take(fixed)
	c.take(int(binary.BigEndian.Uint16(c.take(2))) + sumSize)
	c.failed = c.failed || string(begin[:len(magic)]) != magic
	return all[:len(all)-len(c.rest)]
}

// takeBackupHeader consumes and returns everything before the first section of a backup that is not encrypted.
func (c *backupCursor) takeBackupHeader() []byte {
	const versionAt = len(backupMagic) - 1
	start := c.rest
	c.takeHeader(backupMagic[:versionAt], backupFixed)
	if c.failed || start[versionAt] < 1 || start[versionAt] > 3 {
		c.failed = true
		return nil
	}
	// Versions 2 and 3 each add a block that starts with its length and a checksum.
	if start[versionAt] >= 2 {
		length := binary.BigEndian.Uint32(c.take(4 + sumSize))
		c.take(min(int(length), len(start)) + sumSize)
	}
	if start[versionAt] == 3 {
		length := binary.BigEndian.Uint64(c.take(8 + sumSize))
		c.take(int(min(length, uint64(len(start)))))
	}
	return start[:len(start)-len(c.rest)]
}

// takeRows consumes the frames and trailer of a stream and returns their rows.
func (c *backupCursor) takeRows() (rows []backupRow) {
	for c.ok() {
		n := int(binary.BigEndian.Uint32(c.take(4)))
		if n == 0 {
			c.take(streamTrailer - 4)
			return rows
		}
		frame := &backupCursor{rest: c.take(n)}
		c.take(sumSize)
		for frame.ok() {
			rows = append(rows, backupRow{key: frame.takePrefixed(), value: frame.takePrefixed()})
		}
		c.failed = c.failed || frame.failed
	}
	return rows
}

// takePrefixed consumes a uvarint length and returns that many bytes.
func (c *backupCursor) takePrefixed() []byte {
	n, width := binary.Uvarint(c.rest)
	if width <= 0 || n > uint64(len(c.rest)) {
		c.failed = true
		c.rest = nil
		return nil
	}
	c.take(width)
	return c.take(int(n))
}
