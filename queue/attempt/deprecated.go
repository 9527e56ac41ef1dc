package attempt

import (
	"context"

	"quorumta/queue/call"
	"quorumta/queue/event"
)

// Answer is the former name of Response.
//
// Deprecated: Use [Response].
type Answer = Response

// Knowledge is the former name of Status.
//
// Deprecated: Use [Status].
type Knowledge = Status

// Named is the former name of Ref.
//
// Deprecated: Use [Ref].
type Named = Ref

// Question is the former name of Request.
//
// Deprecated: Use [Request].
type Question = Request

// AskProcess is the former name of QueryProcess.
//
// Deprecated: Use [QueryProcess].
func AskProcess(ctx context.Context, f call.Func, p event.Process, q Request) (known []Status, responded bool) {
	return QueryProcess(ctx, f, p, q)
}

// Lose is the former name of MarkLost.
//
// Deprecated: Use [Table.MarkLost].
func (t *Table) Lose(k Key) { t.MarkLost(k) }

// Unsend is the former name of UndoSend.
//
// Deprecated: Use [Table.UndoSend].
func (t *Table) Unsend(k Key) { t.UndoSend(k) }
