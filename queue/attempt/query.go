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
const RPC rpc.Method[Request, Response] = Method

// Request asks a node for the status of the attempts of the process with a boot ID.
type Request struct {
	Boot     uint64 `json:"boot"`
	Attempts []Ref  `json:"attempts"`
}

// Ref identifies an attempt in a Request.
type Ref struct {
	ID     mail.MessageID `json:"id"`
	Number uint32         `json:"number"`
}

// Response is the response of the running process. Known has one item per attempt if the boot IDs match, and is
// otherwise empty.
type Response struct {
	Boot  uint64   `json:"boot"`
	Known []Status `json:"known"`
}

// Reply returns the status of the attempts in a new leader's request. boot is this process's boot ID. Attempts
// reported as Unsent are revoked.
func (t *Table) Reply(boot uint64, q Request) Response {
	a := Response{Boot: boot}
	if q.Boot != boot {
		return a
	}
	for _, named := range q.Attempts {
		a.Known = append(a.Known, t.Query(Key(named)))
	}
	return a
}

// QueryProcess asks a process on another node for the status of its attempts. known is nil if the process has
// exited; responded is false if the RPC failed.
func QueryProcess(ctx context.Context, f call.Func, p event.Process, q Request) (known []Status, responded bool) {
	a, err := RPC.Call(ctx, f, p.Node, q)
	if err != nil {
		return nil, false
	}
	return a.statusesFor(q), true
}

// statusesFor returns the attempt statuses for a request, or nil if the response came from another process.
func (a Response) statusesFor(q Request) []Status {
	if a.Boot != q.Boot || len(a.Known) != len(q.Attempts) {
		return nil
	}
	return a.Known
}
