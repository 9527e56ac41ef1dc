package loginbudget

import (
	"context"
	"time"

	"quorumta/internal/system/rpc"
)

// methodNotice passes a notice to another node. A node that misses one, or lacks the method, keeps its own schedule.
const methodNotice rpc.Method[notice, struct{}] = "delivery.login"

// noticeTimeout is how long a login waits for the other nodes.
const noticeTimeout = time.Second

// notice says that a node is about to retry a rejected password, or has succeeded. It holds nothing that is derived
// from the password.
type notice struct {
	User     string `json:"user"`
	Host     string `json:"host"`
	Accepted bool   `json:"accepted,omitempty"`
}

// Share makes the budget count the retries of the other nodes. It must be called before the first login.
func (b *Budget) Share(r rpc.Registry, send rpc.Transport, others func() []string) {
	methodNotice.Handle(r, b.receive)
	b.announce = func(ctx context.Context, n notice) { methodNotice.CallAll(ctx, send, others(), noticeTimeout, n) }
}

// receive applies another node's notice.
func (b *Budget) receive(_ context.Context, n notice) (struct{}, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	b.sweepLocked(now)
	b.peerTries[n.User] = now
	if n.Accepted {
		delete(b.peerTries, n.User)
	}
	for _, a := range b.accounts {
		if a.user != n.User || len(a.rejections) == 0 {
			continue
		}
		if n.Accepted {
			a.vouched = n.Host
			continue
		}
		if now.Sub(a.tried) >= firstPause/2 { // not a failover, or one command that runs on all nodes
			a.retries++
		}
		a.tried = now
		a.triedHost = ""
	}
	return struct{}{}, nil
}
