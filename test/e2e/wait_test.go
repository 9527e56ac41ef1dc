package e2e

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"quorumta/bench/harness"
	"quorumta/internal/testenv"
)

// waitEmpty waits until the leaders of all shards report an empty queue. A node that has just started may have
// stale counts.
func waitEmpty(t *testing.T, c *harness.Cluster) {
	t.Helper()
	waitFor(t, "the queue to be empty", func(ctx context.Context) bool {
		var count harness.QueueCount
		return c.Query(ctx, &count, "queue", "count") == nil && len(count.Stale) == 0 && count.Total == 0
	})
}

// waitFor polls until the condition is true, and fails the test after waitTimeout.
func waitFor(t *testing.T, desc string, yes func(context.Context) bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	testenv.Retry(t, waitTimeout, 20*time.Millisecond, func() error {
		if !yes(ctx) {
			return errors.New("still waiting for " + desc)
		}
		return nil
	})
}

// eventually repeats a command on a node until it succeeds, and returns its output.
func eventually(t *testing.T, n *harness.Node, args ...string) string {
	t.Helper()
	var out []byte
	waitFor(t, strings.Join(args, " "), func(ctx context.Context) (ok bool) {
		var err error
		out, err = n.Command(ctx, args...)
		if err != nil {
			t.Log(err)
		}
		return err == nil
	})
	return string(out)
}
