package attempt

import (
	"context"

	"quorumta/internal/system/rpc"
	"quorumta/mail"
	"quorumta/queue/call"
	"quorumta/queue/event"
)

// Method is the RPC with which a new leader queries a process.
const Method = "queue.attempts"

// RPC is Method with its request and response types.
const RPC rpc.Method[Question, Answer] = Method

// Question asks a node for the status of the attempts of the process with a boot ID.
type Question struct {
	Boot     uint64  `json:"boot"`
	Attempts []Named `json:"attempts"`
}

// Named identifies an attempt in a Question.
type Named struct {
	ID     mail.MessageID `json:"id"`
	Number uint32         `json:"number"`
}

// Answer is the response of the running process. Known has one item per attempt if the boot IDs match, and is
// otherwise empty.
type Answer struct {
	Boot  uint64      `json:"boot"`
	Known []Knowledge `json:"known"`
}

// Reply returns the status of the attempts in a new leader's request. boot is this process's boot ID. Attempts
// reported as Unsent are revoked.
func (t *Table) Reply(boot uint64, q Question) Answer {
	a := Answer{Boot: boot}
	if q.Boot != boot {
		return a
	}
	for _, named := range q.Attempts {
		a.Known = append(a.Known, t.Query(Key(named)))
	}
	return a
}

// AskProcess asks a process on another node for the status of its attempts. known is nil if the process has
// exited; responded is false if the RPC failed.
func AskProcess(ctx context.Context, f call.Func, p event.Process, q Question) (known []Knowledge, responded bool) {
	a, err := RPC.Call(ctx, f, p.Node, q)
	if err != nil {
		return nil, false
	}
	return a.statusesFor(q), true
}

// statusesFor returns the attempt statuses for a request, or nil if the response came from another process.
func (a Answer) statusesFor(q Question) []Knowledge {
	if a.Boot != q.Boot || len(a.Known) != len(q.Attempts) {
		return nil
	}
	return a.Known
}
