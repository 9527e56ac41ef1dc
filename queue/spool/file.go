package spool

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"sync/atomic"
)

// Memory is what all uploads of a room have in memory together, in bytes: what more there
// is goes to disk.
const Memory = 32 << 20

// mostIdle bounds the files that wait to be used again.
const mostIdle = 64

// Room makes files, and uses again those that were given up: to make an inode and to
// end it took a millisecond of ext4, which passes by all that were ended within the last
// seconds. Its methods may be called from any goroutine.
type Room struct {
	dir  string
	idle chan *os.File // empty
	free atomic.Int64  // bytes of memory that may still be held
}

// NewRoom makes a room whose files are in dir ("": the system's directory for temporary
// files).
func NewRoom(dir string) *Room {
	r := &Room{dir: dir, idle: make(chan *os.File, mostIdle)}
	r.free.Store(Memory)
	return r
}

// File is the spooled content: in memory as far as there is room, the rest on disk. It is
// used by one goroutine at a time.
type File struct {
	room  *Room
	parts [][]byte // before what is in f
	held  int64    // bytes of memory
	f     *os.File // nil before it is needed
	size  int64    // of what is in f
}

// Create makes an empty file.
func (r *Room) Create() *File { return &File{room: r} }

// open makes a file without a name, so that a crash leaves nothing behind.
func (r *Room) open() (*os.File, error) {
	select {
	case f := <-r.idle:
		return f, nil
	default:
	}
	f, err := os.CreateTemp(r.dir, "upload-*")
	if err != nil {
		return nil, fmt.Errorf("create spool file: %w", err)
	}
	if err := os.Remove(f.Name()); err != nil {
		f.Close()
		return nil, fmt.Errorf("unlink spool file: %w", err)
	}
	return f, nil
}

// Add appends a part, which must not be changed any more: in memory it is not copied.
func (s *File) Add(part []byte) (err error) {
	if s.f == nil {
		n := int64(cap(part))
		if s.room.free.Add(-n) >= 0 {
			s.parts, s.held = append(s.parts, part), s.held+n
			return nil
		}
		s.room.free.Add(n)
		if s.f, err = s.room.open(); err != nil {
			return err
		}
	}
	n, err := s.f.WriteAt(part, s.size)
	s.size += int64(n)
	if err != nil {
		return fmt.Errorf("write spool file: %w", err)
	}
	return nil
}

// OnDisk reports whether what is added now goes to disk: nothing refers to a part
// then once it was added.
func (s *File) OnDisk() bool { return s.f != nil }

// Reader reads what has been added so far, from its start.
func (s *File) Reader() io.Reader {
	var all []io.Reader
	for _, p := range s.parts {
		all = append(all, bytes.NewReader(p))
	}
	if s.f != nil {
		all = append(all, io.NewSectionReader(s.f, 0, s.size))
	}
	return io.MultiReader(all...)
}

// Close gives the file up. Nothing of it is left.
func (s *File) Close() error {
	s.room.free.Add(s.held)
	f := s.f
	s.parts, s.held, s.f = nil, 0, nil
	if f == nil {
		return nil
	}
	if f.Truncate(0) == nil {
		select {
		case s.room.idle <- f:
			return nil
		default:
		}
	}
	return f.Close()
}
