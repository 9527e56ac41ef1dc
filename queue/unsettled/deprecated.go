package unsettled

import "context"

// Recall is the former name of CollectUnconfirmed.
//
// Deprecated: Use [List.CollectUnconfirmed].
func (l *List) Recall(ctx context.Context, shard uint16) { l.CollectUnconfirmed(ctx, shard) }
