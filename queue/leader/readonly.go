package leader

import "context"

// NewReadOnly returns a Leader for a shard that another node leads in term. It reads messages and content from the
// local replica, which may lag. It never has a lease, so it can neither claim nor permit a final dot, and it must not
// be used to propose events.
func NewReadOnly(ctx context.Context, opt *Options, shard uint16, term uint64) *Leader {
	return &Leader{opt: opt, shard: shard, term: term, ctx: ctx}
}

// IsReadOnly reports whether l comes from NewReadOnly.
func (l *Leader) IsReadOnly() bool { return l.writer == nil }
