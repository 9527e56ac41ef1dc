package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
)

// Archive is a stream of complete sets, for a backup. For each set it has the length of the manifest (4 bytes,
// big-endian), the manifest, and the content of those of its files whose checksum no earlier set has.
type Archive struct {
	store *FileSets
	sets  []*Manifest
}

// Archive returns an archive of the given sets.
func (s *FileSets) Archive(ids []string) (*Archive, error) {
	a := &Archive{store: s}
	for _, id := range ids {
		m, err := s.Manifest(id)
		if err != nil {
			return nil, err
		}
		a.sets = append(a.sets, m)
	}
	return a, nil
}

// checksumSet is a set of checksums.
type checksumSet map[string]bool

// addNew returns the indexes of the files of m whose checksums are not in seen, and then adds them.
func (seen checksumSet) addNew(m *Manifest) (indexes []int) {
	for i, f := range m.Files {
		if !seen[f.Sum] {
			indexes = append(indexes, i)
		}
	}
	for _, f := range m.Files {
		seen[f.Sum] = true
	}
	return indexes
}

// Size returns the length of the stream.
func (a *Archive) Size() (size int64, _ error) {
	seen := checksumSet{}
	for _, m := range a.sets {
		size += 4 + int64(len(m.Encode()))
		for _, i := range seen.addNew(m) {
			size += m.Files[i].Size
		}
	}
	return size, nil
}

// WriteTo writes the stream.
func (a *Archive) WriteTo(w io.Writer) (written int64, _ error) {
	seen := checksumSet{}
	for _, m := range a.sets {
		id := m.ID()
		text := m.Encode()
		n, err := w.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(text))), text...))
		written += int64(n)
		if err != nil {
			return written, err
		}
		for _, i := range seen.addNew(m) {
			f, err := a.store.open(id, m.Files[i])
			if err != nil {
				return written, err
			}
			n, err := io.Copy(w, f)
			written += n
			err = errors.Join(err, f.Close())
			if err != nil {
				return written, fmt.Errorf("cannot copy %s: %w", m.Files[i].Path, err)
			}
		}
	}
	return written, nil
}

// Unpack stores the sets in the stream of an Archive. It creates no hard links, so that root can safely change
// the owner of the files afterward.
func (s *FileSets) Unpack(r io.Reader) error {
	for seen := (checksumSet{}); ; {
		m, err := readManifest(r)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = s.unpackSet(r, m, seen.addNew(m))
		}
		if err != nil {
			return err
		}
	}
}

// unpackSet stores a set, of which the files with the given indexes follow in r.
func (s *FileSets) unpackSet(r io.Reader, m *Manifest, indexes []int) error {
	missing, err := s.begin(m, false)
	if err != nil {
		return err
	}
	id := m.ID()
	for _, i := range indexes {
		err := forEachPart(r, m.Files[i].Size, func(offset int64, part []byte) error {
			if _, lacks := slices.BinarySearch(missing, i); !lacks {
				return nil
			}
			return s.Write(id, i, offset, part)
		})
		if err != nil {
			return fmt.Errorf("%s: %w", m.Files[i].Path, err)
		}
	}
	return s.finish(id)
}
