package parts

import (
	"archive/zip"
	"errors"
	"io"
	"strings"

	"quorumta/mail/header"
)

// maxZipDirectoryBytes is how many bytes of an archive's end are retained. The zip directory is stored there, and this
// fits about 10,000 files.
const maxZipDirectoryBytes = 1 << 20

// errDirectoryTooLarge means that the zip directory starts before the retained bytes.
var errDirectoryTooLarge = errors.New("the attached archive's file list is too large to inspect")

// archive lists the files in a streamed zip archive, retaining only its end.
type archive struct {
	// hasZipName is set if the part has a .zip name.
	hasZipName bool
	// isZip means that the part starts with a zip signature, and notZip that it is known not to be an archive.
	isZip, notZip bool
	tail          []byte
	size          int64
}

// write consumes the next bytes of the part. It keeps only the tail, which holds a ZIP file's directory, and stops if
// neither the signature nor the name is that of a ZIP file.
func (a *archive) write(b []byte) {
	if a.notZip {
		return
	}
	a.size += int64(len(b))
	if len(a.tail)+len(b) > maxZipDirectoryBytes+maxZipDirectoryBytes/4 {
		a.tail = append(a.tail[:0], a.tail[max(0, len(a.tail)-maxZipDirectoryBytes):]...)
	}
	a.tail = append(a.tail, b...)
	if a.isZip || a.size < 4 || a.size > int64(len(a.tail)) {
		return
	}
	signature := string(a.tail[:4])
	a.isZip = signature == "PK\x03\x04" || signature == "PK\x05\x06"
	if !a.isZip && !a.hasZipName {
		a.notZip = true
		a.tail = nil
	}
}

// ReadAt implements io.ReaderAt for the end of the archive.
func (a *archive) ReadAt(b []byte, at int64) (int, error) {
	at -= a.size - int64(len(a.tail))
	switch {
	case at < 0:
		return 0, errDirectoryTooLarge
	case at >= int64(len(a.tail)):
		return 0, io.EOF
	}
	n := copy(b, a.tail[at:])
	if n < len(b) {
		return n, io.EOF
	}
	return n, nil
}

// addFiles adds the archive's files to s. A damaged archive is ErrMalformed, because other programs may
// interpret it in unknown ways.
func (a *archive) addFiles(s *Summary) error {
	if a.notZip || a.size < 4 {
		return nil
	}
	r, err := zip.NewReader(a, a.size)
	if err != nil && !errors.Is(err, zip.ErrInsecurePath) {
		switch {
		case errors.Is(err, errDirectoryTooLarge):
			return malformedErrorf("an archive has too many files: its list exceeds %d bytes, which hold about 10,000", maxZipDirectoryBytes)
		case a.isZip:
			return malformedErrorf("an archive is damaged")
		default:
			return nil // not an archive, despite its name
		}
	}
	for _, f := range r.File {
		if strings.HasSuffix(f.Name, "/") {
			continue
		}
		name := strings.ToValidUTF8(f.Name, "?")
		if err := s.add(Part{Name: name, Extension: header.FileExtension(name), Size: int64(min(f.UncompressedSize64, 1<<62))}); err != nil {
			return err
		}
	}
	return nil
}
