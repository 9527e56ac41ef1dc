package queue

import (
	"bytes"
	"context"
	"fmt"
	"io"

	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/queue/event"
	"quorumta/queue/intake"
	"quorumta/queue/leader"
)

// ContentPrefix returns up to maxBytes bytes from the start of a queued message or dead letter, with its header edits
// applied. complete is true if that is the entire message.
func (q *Queue) ContentPrefix(ctx context.Context, id mail.MessageID, maxBytes int) (text []byte, complete bool, err error) {
	m, history, err := q.Show(ctx, id)
	if err != nil {
		return nil, false, err
	}
	if m == nil {
		undelivered, err := q.Undelivered(ctx, id)
		if err != nil {
			return nil, false, err
		}
		if undelivered == nil {
			return nil, false, fmt.Errorf("%w: %s has left the queue, and content can be shown only for queued messages and dead letters", leader.ErrNotFound, id)
		}
	}
	a := history[0].Event.(*event.Accepted)
	parts := max(a.Parts, 1)
	n := uint32(0)
	for ; n < parts && len(text) <= maxBytes; n++ {
		part, err := q.readPart(ctx, a, n)
		if err != nil {
			return nil, false, err
		}
		text = append(text, part...)
	}
	text, err = io.ReadAll(header.ApplyEdits(bytes.NewReader(text), a.Header))
	if len(text) > maxBytes {
		return text[:maxBytes], false, err
	}
	return text, n == parts, err
}

// readPart returns the plaintext of part n of a message's content, from the local replica or, failing that, from
// another node.
func (q *Queue) readPart(ctx context.Context, a *event.Accepted, n uint32) (part []byte, err error) {
	key, err := q.contentKey(a)
	if err != nil {
		return nil, err
	}
	valid := func(stored []byte) bool {
		part, err = q.crypter.Decrypt(key, a.ID, n, stored)
		return err == nil && len(part) > 0 && (a.Parts > 0 || q.digests.Matches(part, a.Digest))
	}
	req := leader.EncodeContentRequest(a.ID, n)
	if b, err := leader.ServeContent(q.shards.View, req); err == nil && valid(b) {
		return part, nil
	}
	for _, node := range q.members.Holders(a.ID.Shard()) {
		if b, err := leader.ContentRPC.Call(ctx, q.members.Call, node, req); err == nil && valid(b) {
			return part, nil
		}
	}
	return nil, fmt.Errorf("%w: no reachable node has an intact copy of %s", intake.ErrUnavailable, a.ID)
}
