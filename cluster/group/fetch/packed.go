package fetch

import (
	"context"
	"encoding/binary"
	"fmt"

	"quorumta/cluster/transport"
)

// askPacked is askChunk between zones, where both sides know of those. The answer is the
// length of the chunk, 4 bytes, big endian, and then the chunk, packed; or 0 and the chunk as
// it is.
const askPacked = 'Z'

// mostUnpacked bounds a chunk, which has about 1 MB.
const mostUnpacked = 16 << 20

// otherZone is what packs for the peer; nil where it is in the same zone, or nobody knows.
func (a *Agent) otherZone(peer string) transport.Zones {
	if z, ok := a.layer.(transport.Zones); ok && z.Zone(peer) != "" {
		return z
	}
	return nil
}

// askBack asks the one whose snapshot is fetched.
func (a *Agent) askBack(ctx context.Context, peer string, request []byte) ([]byte, error) {
	zones := a.otherZone(peer)
	if zones == nil || request[0] != askChunk {
		return a.Call(ctx, peer, request)
	}
	answer, err := a.Call(ctx, peer, append([]byte{askPacked}, request[1:]...))
	if err != nil {
		return nil, err
	}
	if len(answer) < 4 || binary.BigEndian.Uint32(answer) > mostUnpacked {
		return nil, fmt.Errorf("%w: the response contains no valid chunk", ErrDamaged)
	}
	size, chunk := int(binary.BigEndian.Uint32(answer)), answer[4:]
	if size == 0 {
		return chunk, nil
	}
	return zones.Packer().Unpack(chunk, size)
}

// packedChunk answers askPacked.
func (a *Agent) packedChunk(from string, request []byte) ([]byte, error) {
	chunk, err := a.o.Fetcher.serve(append([]byte{askChunk}, request[1:]...), nil, nil)
	if err != nil {
		return nil, err
	}
	if zones := a.otherZone(from); zones != nil {
		if answer, ok := zones.Packer().Pack(binary.BigEndian.AppendUint32(nil, uint32(len(chunk))), chunk); ok {
			return answer, nil
		}
	}
	return append([]byte{0, 0, 0, 0}, chunk...), nil
}
