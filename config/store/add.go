package store

import (
	"encoding/hex"
	"errors"
	"io"
	"io/fs"
	"slices"
	"strings"
)

// Add stores a new set and returns its ID. It fills in the sizes and checksums of m from the content that open
// returns for each path.
func (s *FileSets) Add(m *Manifest, open func(name string) (io.ReadCloser, error)) (id string, err error) {
	slices.SortFunc(m.Files, func(a, b File) int { return strings.Compare(a.Path, b.Path) })
	for i := range m.Files {
		in, err := open(m.Files[i].Path)
		if err != nil {
			return "", err
		}
		h := m.newHash()
		size, err := io.Copy(h, in)
		if err := errors.Join(err, in.Close()); err != nil {
			return "", err
		}
		m.Files[i].Size = size
		m.Files[i].Sum = hex.EncodeToString(h.Sum(nil))
	}
	if err := m.validate(); err != nil {
		return "", err
	}
	missing, err := s.Begin(m)
	if err != nil {
		return "", err
	}
	id = m.ID()
	for _, i := range missing {
		in, err := open(m.Files[i].Path)
		if err != nil {
			return "", err
		}
		err = forEachPart(in, m.Files[i].Size, func(offset int64, part []byte) error { return s.Write(id, i, offset, part) })
		if err := errors.Join(err, in.Close()); err != nil {
			return "", err
		}
	}
	return id, s.finish(id)
}

// AddDirectory stores the files of d as a set with this checksum key, and returns its ID.
func (s *FileSets) AddDirectory(d *Directory, key []byte) (id string, err error) {
	m, err := d.Manifest(key)
	if err != nil {
		return "", err
	}
	return s.Add(m, d.open)
}

// Open opens a file of a set, after verifying it.
func (s *FileSets) Open(id, name string) (io.ReadCloser, error) {
	m, err := s.Manifest(id)
	if err != nil {
		return nil, err
	}
	file, ok := m.Find(name)
	if !ok {
		return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
	}
	return s.open(id, file)
}
