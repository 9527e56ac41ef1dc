package group

import (
	"context"
	"encoding/binary"
	"fmt"

	"quorumta/cluster/transport"
)

// kindCompressedChunk replaces kindChunk between zones. The response is the chunk's length (4 bytes, big endian)
// followed by the compressed chunk, or 0 followed by the uncompressed chunk.
const kindCompressedChunk = 'Z'

// maxChunkBytes limits a decompressed chunk, which is normally about 1 MB.
const maxChunkBytes = 16 << 20

// zonesIfRemote returns the provider of compression if the peer is known to be in another zone, and nil
// otherwise.
func (a *snapshotAgent) zonesIfRemote(peer string) transport.Zones {
	if a.layer.Zone(peer) != "" {
		return a.layer
	}
	return nil
}

// callSource sends a request to the replica whose snapshot is being fetched. Chunks from another zone are
// requested compressed.
func (a *snapshotAgent) callSource(ctx context.Context, peer string, request []byte) ([]byte, error) {
	zones := a.zonesIfRemote(peer)
	if zones == nil || request[0] != kindChunk {
		return a.Call(ctx, peer, request)
	}
	resp, err := a.Call(ctx, peer, append([]byte{kindCompressedChunk}, request[1:]...))
	if err != nil {
		return nil, err
	}
	// The response starts with the uncompressed size (4 bytes), which is 0 if the chunk is not compressed.
	if len(resp) < 4 || binary.BigEndian.Uint32(resp) > maxChunkBytes {
		return nil, fmt.Errorf("%w: the response contains no valid chunk", errChunkDamaged)
	}
	size := int(binary.BigEndian.Uint32(resp))
	chunk := resp[4:]
	if size == 0 {
		return chunk, nil
	}
	return zones.Compressor().Decompress(chunk, size)
}

// serveCompressedChunk handles a kindCompressedChunk request.
func (a *snapshotAgent) serveCompressedChunk(from string, request []byte) ([]byte, error) {
	chunk, err := a.o.Fetcher.serve(append([]byte{kindChunk}, request[1:]...), nil, nil)
	if err != nil {
		return nil, err
	}
	if zones := a.zonesIfRemote(from); zones != nil {
		if resp, ok := zones.Compressor().Compress(binary.BigEndian.AppendUint32(nil, uint32(len(chunk))), chunk); ok {
			return resp, nil
		}
	}
	return append([]byte{0, 0, 0, 0}, chunk...), nil
}
