package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"quorumta/admin/api"
)

// failoverWait is how long a command waits for shards to elect a new leader.
const failoverWait = 3 * time.Second

// RunShardQuery is RunQuery for a response that lists its stale shards. It waits briefly for an election. If stale
// shards remain, it prints the response and returns StaleShardsError.
func RunShardQuery[A any](
	ctx context.Context, t *Target, s Streams, request func(*api.Client, context.Context) (A, error), stale func(A) []uint16, printText func(A) error,
) error {
	var staleErr error
	retrying := func(client *api.Client, ctx context.Context) (A, error) {
		response, err := RetryWhileStale(ctx, func() (A, error) { return request(client, ctx) }, stale)
		if err == nil {
			staleErr = StaleShardsError(stale(response))
		}
		return response, err
	}
	err := RunQuery(ctx, t, s, retrying, printText)
	return errors.Join(err, staleErr)
}

// StaleShardsError returns an error that warns that the output for these leaderless shards may be out of date,
// or nil if there are none.
func StaleShardsError(stale []uint16) error {
	if len(stale) == 0 {
		return nil
	}
	return fmt.Errorf("%w, so the output may be out of date; the state of these shards is unknown, because they have no reachable leader: %s",
		api.ErrNoQuorum, strings.Trim(fmt.Sprint(stale), "[]"))
}

// RetryWhileStale calls query until stale finds no leaderless shards in the result, query fails or
// failoverWait has passed. It returns the last result.
func RetryWhileStale[A any](ctx context.Context, query func() (A, error), stale func(A) []uint16) (A, error) {
	end := time.Now().Add(failoverWait)
	for {
		a, err := query()
		if err != nil || len(stale(a)) == 0 || time.Now().After(end) {
			return a, err
		}
		select {
		case <-time.After(failoverWait / 10):
		case <-ctx.Done():
			return a, err
		}
	}
}
