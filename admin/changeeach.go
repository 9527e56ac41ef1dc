package admin

import (
	"cmp"
	"errors"
	"slices"

	"quorumta/admin/api"
	"quorumta/internal/goroutine"
	"quorumta/queue"
	"quorumta/queue/leader"
)

// maxConcurrentChanges is the number of changes that changeEach lets share log entries.
const maxConcurrentChanges = 32

// changeEach calls change for each item, several at a time, and counts the results in done. It stops after an
// error, except for an item that does not exist.
func changeEach[T any](done *api.Result, items []T, change func(T) error) (failed error) {
	for batch := range slices.Chunk(items, maxConcurrentChanges) {
		errs := make([]error, len(batch))
		var changing goroutine.Group
		for i, item := range batch {
			changing.Go(func() { errs[i] = change(item) })
		}
		changing.Wait()
		for _, err := range errs {
			switch {
			case err == nil:
				done.AddChanged(1)
			case errors.Is(err, leader.ErrNotFound):
				done.Add(*api.UnchangedResult("no longer exists"))
			case mayTakeEffect(err):
				done.AddUnknown(1)
				failed = err
			default:
				done.Add(*api.UnchangedResult(queue.SkippedFailed))
				failed = cmp.Or(failed, err)
			}
		}
		if failed != nil {
			return failed
		}
	}
	return nil
}
