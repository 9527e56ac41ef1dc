package store

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"slices"
)

// embedInArchive returns the stream of an Archive whose only set has one file. It can precede the stream of another Archive. A
// version that does not expect the file stores it as a set that nothing refers to, and prunes it.
func embedInArchive(name string, content []byte) []byte {
	m := &Manifest{Key: make([]byte, keyBytes)}
	sum, _ := m.Sum(bytes.NewReader(content)) // reading memory cannot fail
	m.Files = []File{{Path: name, Size: int64(len(content)), Sum: sum, Secret: true}}
	text := m.Encode()
	return slices.Concat(binary.BigEndian.AppendUint32(nil, uint32(len(text))), text, content)
}

// extractFromArchive returns the file that embedInArchive has put at the start of a stream, or nil, and the rest of the stream.
func extractFromArchive(r io.Reader, name string) (content []byte, rest io.Reader, err error) {
	var consumed bytes.Buffer
	m, err := readManifest(io.TeeReader(r, &consumed))
	switch {
	case errors.Is(err, io.EOF):
		return nil, r, nil
	case err != nil:
		return nil, nil, err
	case len(m.Files) != 1 || m.Files[0].Path != name:
		return nil, io.MultiReader(&consumed, r), nil
	}
	content = make([]byte, m.Files[0].Size)
	_, err = io.ReadFull(r, content)
	return content, r, err
}

// readManifest reads the manifest of the next set of an Archive. It returns io.EOF at the end of the stream.
func readManifest(r io.Reader) (*Manifest, error) {
	var length uint32
	if err := binary.Read(r, binary.BigEndian, &length); err != nil {
		return nil, err
	}
	text, err := io.ReadAll(io.LimitReader(r, int64(min(length, maxManifestBytes))))
	if err != nil {
		return nil, err
	}
	return ParseManifest(text)
}
