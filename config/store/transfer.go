package store

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"quorumta/internal/rpc"
)

// MethodFetchFile is the RPC between full nodes that FileSets.ServeFetch implements.
const MethodFetchFile rpc.Method[FetchRequest, rpc.Raw] = "configuration.files"

// requestTimeout limits one RPC, so that a hung peer does not block the others.
const requestTimeout = 30 * time.Second

// FetchRequest asks for a part of the file with a path or, if that is "", for the manifest. The response is the bytes.
type FetchRequest struct {
	ID     string `json:"id"`
	Path   string `json:"path,omitempty"`
	Offset int64  `json:"offset,omitempty"`
}

// ServeFetch responds to a request for MethodFetchFile. The caller must have checked that a full node sent it.
func (s *FileSets) ServeFetch(q FetchRequest) (rpc.Raw, error) {
	m, err := s.Manifest(q.ID)
	if err != nil {
		return nil, err
	}
	if q.Path == "" {
		return m.Encode(), nil
	}
	file, ok := m.Find(q.Path)
	if !ok || q.Offset < 0 {
		return nil, fmt.Errorf("%q is not one of the pushed files", q.Path)
	}
	f, err := s.open(q.ID, file)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	return io.ReadAll(io.NewSectionReader(f, q.Offset, maxPartBytes))
}

// Peers are the nodes from which a store can fetch a set.
type Peers struct {
	Names []string
	Call  rpc.Transport
}

// get sends a request to one peer.
func (p Peers) get(ctx context.Context, node string, q FetchRequest) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return MethodFetchFile.Call(ctx, p.Call, node, q)
}

// Fetch completes or repairs a set, trying the peers in turn. When it returns nil, the set is verified and durable.
// The ID "" needs nothing.
func (s *FileSets) Fetch(ctx context.Context, id string, peers Peers) error {
	if id == "" {
		return nil
	}
	m, err := s.Manifest(id)
	if err == nil {
		_, err = s.Begin(m)
		if err == nil {
			err = s.finish(id)
		}
	}
	if !errors.Is(err, ErrIncomplete) {
		return err
	}
	for _, node := range peers.Names {
		failure := s.fetchFrom(ctx, id, peers, node)
		if failure == nil {
			return nil
		}
		err = fmt.Errorf("%w; from %s: %w", err, node, failure)
	}
	return fmt.Errorf("cannot fetch the files %s from another node: %w", id, err)
}

// fetchFrom transfers what the store lacks of a set from one peer.
func (s *FileSets) fetchFrom(ctx context.Context, id string, peers Peers, node string) error {
	text, err := peers.get(ctx, node, FetchRequest{ID: id})
	if err != nil {
		return err
	}
	m, err := ParseManifest(text)
	if err != nil {
		return err
	}
	if m.ID() != id {
		return errors.New("the list of files does not match its checksum")
	}
	missing, err := s.Begin(m)
	if err != nil {
		return err
	}
	for _, i := range missing {
		for offset := int64(0); offset == 0 || offset < m.Files[i].Size; offset += maxPartBytes {
			part, err := peers.get(ctx, node, FetchRequest{id, m.Files[i].Path, offset})
			if err == nil {
				err = s.Write(id, i, offset, part)
			}
			if err != nil {
				return err
			}
		}
	}
	return s.finish(id)
}

// forEachPart reads size bytes from r and passes them to use in parts. An empty file has one empty part.
func forEachPart(r io.Reader, size int64, use func(offset int64, part []byte) error) error {
	buffer := make([]byte, min(size, maxPartBytes))
	for offset := int64(0); offset == 0 || offset < size; offset += maxPartBytes {
		part := buffer[:min(size-offset, maxPartBytes)]
		if _, err := io.ReadFull(r, part); err != nil {
			return err
		}
		if err := use(offset, part); err != nil {
			return err
		}
	}
	return nil
}
