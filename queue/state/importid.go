package state

import (
	"crypto/sha256"
	"fmt"

	"quorumta/mail"
)

// ImportIDs returns the IDs, one for each shard, that an imported message may get if it cannot keep its own. They
// have the timestamp of the original. Rounds count from 1, and the next is used if an import was canceled.
func ImportIDs(original mail.MessageID, shards []uint16, round int) (ids []mail.MessageID) {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %d", original, round))
	for i := range shards {
		shard := shards[(int(sum[5])+i)%len(shards)] // spreads the messages over the shards
		// The first 5 bytes of the hash take the place of the ID's random part.
		ids = append(ids, mail.NewMessageID(original.Time(), shard, [5]byte(sum[:5])))
	}
	return ids
}
