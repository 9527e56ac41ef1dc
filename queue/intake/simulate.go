package intake

import (
	"context"

	"quorumta/mail"
	"quorumta/queue/content"
	"quorumta/queue/event"
)

// SimulateAccepted returns the event that committing s would record, without content or a
// valid digest. The stored message has sizeBytes, of which the first prefixBytes are our own header fields.
func SimulateAccepted(ctx context.Context, id mail.MessageID, s Submission, prefixBytes, sizeBytes int64) *event.Accepted {
	p := &placement{id: id, prefixBytes: prefixBytes, size: sizeBytes, digest: new(content.Digests).NewHash(event.BLAKE3)}
	return (&Upload{intake: new(Intake), ctx: ctx, placement: p}).buildAccepted(s)
}
