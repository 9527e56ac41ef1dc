package queue

import (
	"context"
	"fmt"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// completedElsewhereReason is the reason for the removal that ImportCompleted records.
const completedElsewhereReason = "delivered, failed or removed according to an imported directory"

// ImportCompleted adds a message that has completed in another data directory to the history, so that no later import
// queues it. Only the envelope of a is used, and nothing is delivered or reported. It does nothing if the cluster has the
// message. The errors are those of Import.
func (q *Queue) ImportCompleted(ctx context.Context, original mail.MessageID, a *event.Accepted) error {
	for hasAbandoned := false; ; hasAbandoned = true {
		id, err := q.ImportID(ctx, original)
		if err != nil || id == "" {
			return err
		}
		envelope := &event.Accepted{ID: id, Submitter: a.Submitter, Digest: a.Digest, Envelope: a.Envelope, HeaderID: a.HeaderID}
		removal := &event.Removed{By: "queue import", Reason: completedElsewhereReason}
		result, err := q.proposeImport(ctx, event.Group{ID: id, Events: []event.Event{envelope, removal}})
		if err != nil || result.OK() {
			return err
		}
		if result != state.Conflict || hasAbandoned {
			return fmt.Errorf("%w: the queue did not record %s (result %q)", ErrRefused, id, result)
		}
		// The cluster has the first parts of the content. Giving them up makes ImportID choose another ID.
		if _, err := q.proposeImport(ctx, event.Group{ID: id, Events: []event.Event{&event.Abandoned{Submitter: a.Submitter}}}); err != nil {
			return err
		}
	}
}
