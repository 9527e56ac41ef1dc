package mailimport

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"quorumta/admin/api"
	"quorumta/internal/goroutine"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
	"quorumta/queue/state/keys"
)

// A message that has completed in one directory may still be queued in another, which is imported later on another
// machine. The cluster skips it then only if it has a history for it (PROTOCOL 77).

// knownRunLength is how many consecutive messages of one day the cluster must know before the older ones are assumed to be
// known too. Replicas share their history up to the time at which they were separated, and comparing all of it could take hours.
const knownRunLength = 2 * api.MaxImportIDs

// recordCompleted adds the completed messages that the cluster has never seen to its history.
func (b *importRun) recordCompleted(ctx context.Context) error {
	for _, im := range b.importers {
		for _, r := range im.replicas {
			days, err := r.days()
			r.shard.addProblem(err)
			for _, day := range days {
				if err := im.recordDay(ctx, r.completedOn(day)); err != nil {
					return fmt.Errorf("%s: %w", im.result.Directory, err)
				}
			}
		}
	}
	for _, im := range b.importers { // these have completed only according to several directories together
		if err := im.recordAll(ctx, im.result.Completed); err != nil {
			return fmt.Errorf("%s: %w", im.result.Directory, err)
		}
	}
	return nil
}

// completedOn returns the messages that have completed on a day, in ascending order.
func (r *replica) completedOn(day uint32) (ids []mail.MessageID) {
	for _, key := range r.keys(keys.CompletedKey(day, ""), keys.CompletedKey(day+1, "")) {
		ids = append(ids, mail.MessageID(key[len(key)-keys.IDLength:]))
	}
	return ids
}

// recordDay records those of one day's completed messages that the cluster lacks. It searches from the newest, and
// records from the oldest, so that an interruption leaves no gap behind the known ones.
func (im *importer) recordDay(ctx context.Context, ids []mail.MessageID) error {
	slices.Reverse(ids)
	var unknown []mail.MessageID
	knownRun := 0
	for page := range slices.Chunk(ids, api.MaxImportIDs) {
		check, err := im.o.Cluster.ImportCheck(ctx, page)
		if err != nil {
			return fmt.Errorf("cannot determine which messages the cluster has: %w", err)
		}
		for _, id := range page {
			knownRun++
			// The cluster may have known an older message.
			if check.Missing[id] != "" && !check.HistoryStart.IsZero() && id.Time().After(check.HistoryStart) {
				unknown = append(unknown, id)
				knownRun = 0
			}
		}
		if knownRun >= knownRunLength {
			break
		}
	}
	slices.Reverse(unknown)
	return im.recordAll(ctx, unknown)
}

// recordAll calls recordOne for each message.
func (im *importer) recordAll(ctx context.Context, ids []mail.MessageID) error {
	for batch := range slices.Chunk(ids, concurrency) {
		errs := make([]error, len(batch))
		var workers goroutine.Group
		for i, id := range batch {
			workers.Go(func() { errs[i] = im.recordOne(ctx, id) })
		}
		workers.Wait()
		if err := errors.Join(errs...); err != nil {
			return err
		}
	}
	return nil
}

// recordOne sends the envelope of a message to the cluster, if the directories show that all of its recipients have
// completed.
func (im *importer) recordOne(ctx context.Context, id mail.MessageID) error {
	a := completedAcceptance(im.copies(id))
	if a == nil {
		return nil
	}
	encoded := event.Encode(event.Entry{Groups: []event.Group{{ID: id, Events: []event.Event{a}}}})
	if len(encoded) > maxEventBytes { // no import can add it either
		return nil
	}
	request := api.ImportRequest{ID: id, Events: encoded, Directory: im.source, By: im.o.By}
	changes, err := im.o.Cluster.ImportOutcomes(ctx, request, im.o.DryRun)
	if err != nil {
		return fmt.Errorf("cannot record that message %s has left the queue: %w", id, err)
	}
	if changes {
		im.mu.Lock()
		defer im.mu.Unlock()
		im.result.Recorded++
	}
	return nil
}

// completedAcceptance returns what identifies a message in the history, or nil unless its copies show that all of its
// recipients have completed. A withdrawn message and a dead letter have not.
func completedAcceptance(copies []messageCopy) *event.Accepted {
	i := slices.IndexFunc(copies, func(c messageCopy) bool { return c.history[0].Event.Kind() == event.KindAccepted })
	if i < 0 {
		return nil
	}
	a := copies[i].history[0].Event.(*event.Accepted)
	m := &message{status: &state.Message{Accepted: *a}}
	for _, recipient := range a.Envelope.Recipients {
		m.status.Recipients = append(m.status.Recipients, state.Recipient{Recipient: recipient})
	}
	m.merge(copies)
	if queued, _ := m.countQueued(); queued > 0 {
		return nil
	}
	return &event.Accepted{ID: a.ID, Submitter: a.Submitter, Digest: a.Digest, Envelope: a.Envelope, HeaderID: a.HeaderID}
}
