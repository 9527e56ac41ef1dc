package digest

import "context"

// Hear is the former name of HandleVerdict.
//
// Deprecated: Use [Comparer.HandleVerdict].
func (c *Comparer) Hear(ctx context.Context, v Verdict) (struct{}, error) {
	return c.HandleVerdict(ctx, v)
}

// Doubted is the former name of IsDisputed.
//
// Deprecated: Use [Comparer.IsDisputed].
func (c *Comparer) Doubted(shard uint16) bool { return c.IsDisputed(shard) }

// ErrWrong is the former name of ErrDiverged.
//
// Deprecated: Use [ErrDiverged].
var ErrWrong = ErrDiverged
