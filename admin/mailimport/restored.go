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
)

// updateRestored applies the outcomes in the directories to the messages that a restore, a recovery or an earlier
// import has left in the state "restored".
func (b *importRun) updateRestored(ctx context.Context) error {
	request := api.ListRequest{Restored: true}
	for {
		page, err := b.o.Cluster.List(ctx, request)
		if err != nil {
			return fmt.Errorf("cannot list the restored messages: %w", err)
		}
		if len(page.Stale) > 0 {
			return fmt.Errorf("cannot list the restored messages: shard %d has no leader", page.Stale[0])
		}
		for batch := range slices.Chunk(page.Messages, concurrency) {
			errs := make([]error, len(batch))
			var workers goroutine.Group
			for i := range batch {
				workers.Go(func() { errs[i] = b.updateOne(ctx, batch[i].ID) })
			}
			workers.Wait()
			if err := errors.Join(errs...); err != nil {
				return err
			}
		}
		if page.Cursor == "" {
			return nil
		}
		request.Cursor = page.Cursor
	}
}

// updateOne sends the outcomes of each copy of a restored message to the cluster.
func (b *importRun) updateOne(ctx context.Context, id mail.MessageID) error {
	for _, c := range b.copies(id) {
		if len(c.outcomes) == 0 {
			continue
		}
		encoded := event.Encode(event.Entry{Groups: []event.Group{{ID: id, Events: c.outcomes}}})
		if len(encoded) > maxEventBytes {
			c.replica.shard.addProblem(fmt.Errorf("the restored message %s has too many outcomes to update it; check its recipients before you release it", id))
			continue
		}
		request := api.ImportRequest{ID: id, Events: encoded, Directory: c.source.source, By: b.o.By}
		changes, err := b.o.Cluster.ImportOutcomes(ctx, request, b.o.DryRun)
		if err != nil {
			return fmt.Errorf("cannot update the restored message %s: %w", id, err)
		}
		if changes {
			b.mu.Lock()
			c.source.result.Updated = append(c.source.result.Updated, id)
			b.mu.Unlock()
		}
	}
	return nil
}
