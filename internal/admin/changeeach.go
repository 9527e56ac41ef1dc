package admin

import (
	"cmp"
	"errors"
	"slices"

	"quorumta/internal/admin/api"
	"quorumta/internal/system/panics"
	"quorumta/queue"
	"quorumta/queue/office"
)

// maxConcurrentChanges is the number of changes that changeEach lets share log entries.
const maxConcurrentChanges = 32

// changeEach calls change for each item, several at a time, and counts the results in done. It stops after an
// error, except for an item that does not exist.
func changeEach[T any](done *api.Done, items []T, change func(T) error) (failed error) {
	for batch := range slices.Chunk(items, maxConcurrentChanges) {
		errs := make([]error, len(batch))
		var changing panics.Group
		for i, item := range batch {
			changing.Go(func() { errs[i] = change(item) })
		}
		changing.Wait()
		for _, err := range errs {
			switch {
			case err == nil:
				done.AddChanged(1)
			case errors.Is(err, office.ErrNotFound):
				done.Add(*api.Unchanged("no longer exists"))
			case mayTakeEffect(err):
				done.AddUnknown(1)
				failed = err
			default:
				done.Add(*api.Unchanged(queue.SkippedFailed))
				failed = cmp.Or(failed, err)
			}
		}
		if failed != nil {
			return failed
		}
	}
	return nil
}
