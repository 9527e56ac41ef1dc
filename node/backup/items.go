package backup

import (
	"context"
	"errors"
	"time"

	"quorumta/cluster/control"
	"quorumta/node/setup"
)

// itemSource is the part of a cluster.Node that serves stored items.
type itemSource interface {
	Map() control.Map
	MapChanged() <-chan struct{}
	StoredContent(context.Context, control.Item) ([]byte, error)
}

// encodeItems returns the cluster's stored items in the backup's format. If an item is replaced while they are
// being read, as when an OAuth token is renewed, it starts again with the next map.
func encodeItems(ctx context.Context, node itemSource) (string, error) {
	for attempt := 1; ; attempt++ {
		changed := node.MapChanged()
		text, err := setup.EncodeItems(node.Map(), func(x control.Item) ([]byte, error) { return node.StoredContent(ctx, x) })
		if !errors.Is(err, control.ErrVersionConflict) || attempt == maxOpenAttempts {
			return text, err
		}
		select {
		case <-changed:
		case <-time.After(retryDelay):
		case <-ctx.Done():
			return "", ctx.Err()
		}
	}
}
