package parts

import (
	"archive/zip"
	"errors"
	"io"
	"strings"
)

// mostDirectory is how much of an archive's end is kept: its directory stands there, with
// some 10,000 files in as much.
const mostDirectory = 1 << 20

// errFar: the archive's directory is longer than what is kept of it.
var errFar = errors.New("the archive's directory is too large")

// archive finds the names of the files in a zip archive, of which it keeps the end alone.
type archive struct {
	// named: its name says that it is one.
	named bool
	// is says that it begins as one, isNot that it is none.
	is, isNot bool
	tail      []byte
	size      int64
}

// write takes what follows in the part.
func (a *archive) write(b []byte) {
	if a.isNot {
		return
	}
	a.size += int64(len(b))
	if len(a.tail)+len(b) > mostDirectory+mostDirectory/4 {
		a.tail = append(a.tail[:0], a.tail[max(0, len(a.tail)-mostDirectory):]...)
	}
	a.tail = append(a.tail, b...)
	if a.is || a.size < 4 || a.size > int64(len(a.tail)) {
		return
	}
	begin := string(a.tail[:4])
	a.is = begin == "PK\x03\x04" || begin == "PK\x05\x06"
	if !a.is && !a.named {
		a.isNot, a.tail = true, nil
	}
}

// ReadAt implements io.ReaderAt for the end of the archive.
func (a *archive) ReadAt(b []byte, at int64) (int, error) {
	at -= a.size - int64(len(a.tail))
	switch {
	case at < 0:
		return 0, errFar
	case at >= int64(len(a.tail)):
		return 0, io.EOF
	}
	n := copy(b, a.tail[at:])
	if n < len(b) {
		return n, io.EOF
	}
	return n, nil
}

// files adds those in the archive to the parts. One that is damaged cannot be parsed: nobody
// knows what others make of it.
func (a *archive) files(s *Summary) error {
	if a.isNot || a.size < 4 {
		return nil
	}
	r, err := zip.NewReader(a, a.size)
	switch {
	case err == nil, errors.Is(err, zip.ErrInsecurePath):
	case errors.Is(err, errFar):
		return malformed("an archive has too many files")
	case a.is:
		return malformed("an archive is damaged")
	default:
		return nil // it is something else under that name
	}
	for _, f := range r.File {
		if strings.HasSuffix(f.Name, "/") {
			continue
		}
		name := strings.ToValidUTF8(f.Name, "?")
		if err := s.add(Part{Name: name, Extension: extension(name), Size: int64(min(f.UncompressedSize64, 1<<62))}); err != nil {
			return err
		}
	}
	return nil
}
