package content

import (
	"bytes"
	"fmt"
	"io"
	"sync/atomic"

	"quorumta/internal/tempfile"
)

// MaxSpoolMemoryBytes is the total memory for all files of a SpoolPool, in bytes. The rest goes to disk.
const MaxSpoolMemoryBytes = 32 << 20

// maxIdleSpoolFiles limits the disk files kept for reuse.
const maxIdleSpoolFiles = 64

// SpoolPool creates spool files and reuses their inodes, because creating and deleting one took a millisecond on
// ext4. It is safe for concurrent use.
type SpoolPool struct {
	dir             string
	idle            chan *tempfile.File // empty
	freeMemoryBytes atomic.Int64        // bytes of memory that may still be held
}

// NewSpoolPool returns a SpoolPool that uses dir, or the system's temporary directory if dir is "".
func NewSpoolPool(dir string) *SpoolPool {
	r := &SpoolPool{dir: dir, idle: make(chan *tempfile.File, maxIdleSpoolFiles)}
	r.freeMemoryBytes.Store(MaxSpoolMemoryBytes)
	return r
}

// SpoolFile is spooled content, in memory and then encrypted on disk. It is not safe for concurrent use.
type SpoolFile struct {
	pool        *SpoolPool
	parts       [][]byte       // before what is in f
	memoryBytes int64          // bytes of memory
	diskFile    *tempfile.File // nil before it is needed
}

// Create makes an empty file.
func (r *SpoolPool) Create() *SpoolFile { return &SpoolFile{pool: r} }

// open returns an empty file.
func (r *SpoolPool) open() (*tempfile.File, error) {
	select {
	case f := <-r.idle:
		return f, nil
	default:
	}
	f, err := tempfile.Create(r.dir, "upload-*")
	if err != nil {
		return nil, fmt.Errorf("cannot create a spool file: %w", err)
	}
	return f, nil
}

// Add appends a part. Parts kept in memory are not copied and must not be modified.
func (sf *SpoolFile) Add(part []byte) (err error) {
	if sf.diskFile == nil {
		n := int64(cap(part))
		if sf.pool.freeMemoryBytes.Add(-n) >= 0 {
			sf.parts = append(sf.parts, part)
			sf.memoryBytes += n
			return nil
		}
		sf.pool.freeMemoryBytes.Add(n)
		sf.diskFile, err = sf.pool.open()
		if err != nil {
			return err
		}
	}
	if _, err := sf.diskFile.Write(part); err != nil {
		return fmt.Errorf("cannot write the spool file: %w", err)
	}
	return nil
}

// IsOnDisk reports whether new parts go to disk, in which case they are not retained.
func (sf *SpoolFile) IsOnDisk() bool { return sf.diskFile != nil }

// Reader reads what has been added so far, from its start.
func (sf *SpoolFile) Reader() io.Reader {
	var all []io.Reader
	for _, p := range sf.parts {
		all = append(all, bytes.NewReader(p))
	}
	if sf.diskFile != nil {
		all = append(all, sf.diskFile.Reader())
	}
	return io.MultiReader(all...)
}

// Close discards the content and releases its memory and file.
func (sf *SpoolFile) Close() error {
	sf.pool.freeMemoryBytes.Add(sf.memoryBytes)
	f := sf.diskFile
	sf.parts = nil
	sf.memoryBytes = 0
	sf.diskFile = nil
	if f == nil {
		return nil
	}
	if f.Reset() == nil {
		select {
		case sf.pool.idle <- f:
			return nil
		default:
		}
	}
	return f.Close()
}
