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

// changeEach calls change for each item, several at a time, and counts the outcomes in result. It stops after an
// error, except for an item that does not exist.
func changeEach[T any](result *api.Result, items []T, change func(T) error) (changeErr error) {
	for batch := range slices.Chunk(items, maxConcurrentChanges) {
		errs := make([]error, len(batch))
		var workers goroutine.Group
		for i, item := range batch {
			workers.Go(func() { errs[i] = change(item) })
		}
		workers.Wait()
		for _, err := range errs {
			switch {
			case err == nil:
				result.AddChanged(1)
			case errors.Is(err, leader.ErrNotFound):
				result.Add(*api.UnchangedResult("no longer exists"))
			case mayTakeEffect(err):
				result.AddUnknown(1)
				changeErr = err
			default:
				result.Add(*api.UnchangedResult(queue.SkippedFailed))
				changeErr = cmp.Or(changeErr, err)
			}
		}
		if changeErr != nil {
			return changeErr
		}
	}
	return nil
}
