package permits

import (
	"context"
	"sync"
	"time"

	"quorumta/internal/rpc"
)

// callChanged tells a node that its grants are about to change, so that it reports at once. A connection then
// passes between nodes in a few round trips. The call is only a hint: a node that misses it finds out
// with its next report.
const callChanged rpc.Method[struct{}, struct{}] = "queue.permits.changed"

// maxReportRequests limits the nodes that are waiting for callChanged. Others find out with their next report.
const maxReportRequests = 64

// requestReport asks a node to report at once. It does not block.
func (nd *Node) requestReport(node string) {
	if node == nd.o.Node {
		nd.refreshNow()
		return
	}
	select {
	case nd.reportRequests <- node:
	default:
	}
}

// sendReportRequests makes the calls that recall has queued, until ctx is canceled.
func (nd *Node) sendReportRequests(ctx context.Context) {
	var calls sync.WaitGroup
	defer calls.Wait()
	for {
		select {
		case <-ctx.Done():
			return
		case node := <-nd.reportRequests:
			calls.Go(func() {
				ctx, cancel := context.WithTimeout(ctx, time.Second)
				defer cancel()
				_, _ = callChanged.Call(ctx, nd.o.Members.Call, node, struct{}{})
			})
		}
	}
}

// serveChanged handles callChanged.
func (nd *Node) serveChanged(context.Context, struct{}) (struct{}, error) {
	nd.refreshNow()
	return struct{}{}, nil
}
