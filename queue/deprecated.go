package queue

import "context"

// Office is the former name of Leader.
//
// Deprecated: Use [Leader].
type Office = Leader

// ErrNotInOffice is the former name of ErrLeadershipLost.
//
// Deprecated: Use [ErrLeadershipLost].
var ErrNotInOffice = ErrLeadershipLost

// Offices is the former name of RunLeaders.
//
// Deprecated: Use [Queue.RunLeaders].
func (q *Queue) Offices(ctx context.Context, f func(context.Context, *Leader)) error {
	return q.RunLeaders(ctx, f)
}
