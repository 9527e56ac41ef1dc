package limit

import (
	"context"
	"time"

	"quorumta/internal/rpc"
)

// methodLoginNotice passes a notice to another node. A node that misses one, or lacks the method, keeps its own schedule.
const methodLoginNotice rpc.Method[loginNotice, struct{}] = "delivery.login"

// noticeTimeout is how long a login waits for the other nodes.
const noticeTimeout = time.Second

// loginNotice says that a node is about to retry a rejected password, or has succeeded. It holds nothing that is derived
// from the password.
type loginNotice struct {
	User     string `json:"user"`
	Host     string `json:"host"`
	Accepted bool   `json:"accepted,omitempty"`
}

// Share makes the budget count the retries of the other nodes. It must be called before the first login.
func (b *LoginBudget) Share(r rpc.Registry, send rpc.Transport, others func() []string) {
	methodLoginNotice.Handle(r, b.receive)
	b.announce = func(ctx context.Context, n loginNotice) {
		methodLoginNotice.CallAll(ctx, send, others(), noticeTimeout, n)
	}
}

// receive applies another node's notice.
func (b *LoginBudget) receive(_ context.Context, n loginNotice) (struct{}, error) {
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
			a.peerAcceptedHost = n.Host
			continue
		}
		if now.Sub(a.triedAt) >= firstLoginPause/2 { // not a failover, or one command that runs on all nodes
			a.retries++
		}
		a.triedAt = now
		a.triedHost = ""
	}
	return struct{}{}, nil
}
