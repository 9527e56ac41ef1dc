package fileset

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"quorumta/internal/system/rpc"
)

// Method is the RPC between full nodes that Store.Serve implements.
const Method rpc.Method[Request, rpc.Raw] = "configuration.files"

// requestTimeout limits one RPC, so that a hung peer does not block the others.
const requestTimeout = 30 * time.Second

// Request asks for a part of the file with a path or, if that is "", for the manifest. The response is the bytes.
type Request struct {
	ID     string `json:"id"`
	Path   string `json:"path,omitempty"`
	Offset int64  `json:"offset,omitempty"`
}

// Serve responds to a request for Method. The caller must have checked that a full node sent it.
func (s *Store) Serve(q Request) (rpc.Raw, error) {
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
	return io.ReadAll(io.NewSectionReader(f, q.Offset, PartBytes))
}

// Peers are the nodes from which a store can fetch a set.
type Peers struct {
	Names []string
	Call  rpc.Transport
}

// get sends a request to one peer.
func (p Peers) get(ctx context.Context, node string, q Request) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return Method.Call(ctx, p.Call, node, q)
}

// Fetch completes or repairs a set, trying the peers in turn. When it returns nil, the set is verified and durable.
// The ID "" needs nothing.
func (s *Store) Fetch(ctx context.Context, id string, peers Peers) error {
	if id == "" {
		return nil
	}
	m, err := s.Manifest(id)
	if err == nil {
		if _, err = s.Begin(m); err == nil {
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
func (s *Store) fetchFrom(ctx context.Context, id string, peers Peers, node string) error {
	text, err := peers.get(ctx, node, Request{ID: id})
	if err != nil {
		return err
	}
	m, err := Parse(text)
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
		for offset := int64(0); offset == 0 || offset < m.Files[i].Size; offset += PartBytes {
			part, err := peers.get(ctx, node, Request{id, m.Files[i].Path, offset})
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
	buffer := make([]byte, min(size, PartBytes))
	for offset := int64(0); offset == 0 || offset < size; offset += PartBytes {
		part := buffer[:min(size-offset, PartBytes)]
		if _, err := io.ReadFull(r, part); err != nil {
			return err
		}
		if err := use(offset, part); err != nil {
			return err
		}
	}
	return nil
}
