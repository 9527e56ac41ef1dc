package leader

import (
	"context"

	"quorumta/internal/rpc"
	"quorumta/mail"
	"quorumta/queue/event"
)

// AttemptsMethod is the RPC with which a new leader queries a process.
const AttemptsMethod = "queue.attempts"

// AttemptsRPC is AttemptsMethod with its request and response types.
const AttemptsRPC rpc.Method[AttemptsRequest, AttemptsResponse] = AttemptsMethod

// AttemptsRequest asks a node for the status of the attempts of the process with a boot ID.
type AttemptsRequest struct {
	Boot     uint64       `json:"boot"`
	Attempts []AttemptRef `json:"attempts"`
}

// AttemptRef identifies an attempt in an AttemptsRequest.
type AttemptRef struct {
	ID     mail.MessageID `json:"id"`
	Number uint32         `json:"number"`
}

// AttemptsResponse is the response of the running process. Known has one item per attempt if the boot IDs match, and is
// otherwise empty.
type AttemptsResponse struct {
	Boot     uint64          `json:"boot"`
	Statuses []AttemptStatus `json:"known"`
}

// Respond returns the status of the attempts in a new leader's request. boot is this process's boot ID. Attempts
// reported as AttemptUnsent are revoked.
func (t *AttemptTable) Respond(boot uint64, q AttemptsRequest) AttemptsResponse {
	a := AttemptsResponse{Boot: boot}
	if q.Boot != boot {
		return a
	}
	for _, ref := range q.Attempts {
		a.Statuses = append(a.Statuses, t.StatusForNewLeader(AttemptKey(ref)))
	}
	return a
}

// queryAttemptStatuses asks a process on another node for the status of its attempts. statuses is nil if the process has
// exited; responded is false if the RPC failed.
func queryAttemptStatuses(ctx context.Context, f rpc.CallFunc, p event.Process, q AttemptsRequest) (statuses []AttemptStatus, responded bool) {
	a, err := AttemptsRPC.Call(ctx, f, p.Node, q)
	if err != nil {
		return nil, false
	}
	return a.statusesFor(q), true
}

// statusesFor returns the attempt statuses for a request, or nil if the response came from another process.
func (a AttemptsResponse) statusesFor(q AttemptsRequest) []AttemptStatus {
	if a.Boot != q.Boot || len(a.Statuses) != len(q.Attempts) {
		return nil
	}
	return a.Statuses
}
