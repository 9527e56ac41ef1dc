package node

import (
	"context"
	"fmt"
	"time"
)

// preparedTTL is how long the result of a preparation waits for the joining node's next request.
const preparedTTL = 5 * time.Second

// joinPreparation connects join requests to runJoinPreparation. Storing large tables outlasts one request.
type joinPreparation struct {
	requests chan struct{}
	results  chan error
}

// prepareJoin implements enroll.Registrar.Prepare. It starts a preparation unless one is running, and waits for the result.
func (n *node) prepareJoin(ctx context.Context) error {
	for {
		select {
		case n.pushes.joins.requests <- struct{}{}:
		case err := <-n.pushes.joins.results:
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// runJoinPreparation serves prepareJoin until ctx ends.
func (n *node) runJoinPreparation(ctx context.Context) error {
	for {
		select {
		case <-n.pushes.joins.requests:
		case <-ctx.Done():
			return nil
		}
		err := n.storeForJoin(ctx)
		select {
		case n.pushes.joins.results <- err:
		case <-time.After(preparedTTL):
		case <-ctx.Done():
		}
	}
}

// storeForJoin stores a standalone node's files. If it has no stored files yet, a failure is harmless: the new node gets
// the running settings, and the join names the files that it lacks.
func (n *node) storeForJoin(ctx context.Context) error {
	err := n.pushes.StoreForJoin(ctx)
	if err == nil {
		return nil
	}
	if n.running.Load().PushedFiles != "" {
		return fmt.Errorf("%s cannot pass on its configuration: %w; run quorumta apply there", n.file.Node, err)
	}
	n.log.Warn("cannot store this node's files for a joining node", "error", err)
	return nil
}
