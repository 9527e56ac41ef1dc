package rollout

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"quorumta/admin/api"
	"quorumta/cluster/health"
	"quorumta/cluster/wire"
	"quorumta/internal/rpc"
	"quorumta/internal/timeutil"
)

// awaitInterval is how often a push checks on the members for which it waits.
const awaitInterval = 100 * time.Millisecond

// awaitApplied waits until the responsive members run the configuration out.Pushed. A later push ends the wait, and so
// does applyTimeout without progress. Unless the push is partial, it makes the members replace the edited settings
// that they have kept.
func (r *Manager) awaitApplied(ctx context.Context, out *api.PushResponse, partial bool) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	askedToReapply := map[string]bool{}
	for deadline := time.Now().Add(applyTimeout); time.Now().Before(deadline); {
		anyPending := false
		for i := range out.Nodes {
			n := &out.Nodes[i]
			if n.Down || n.Active {
				continue
			}
			if r.checkApplied(ctx, n, out.Pushed.Digest, partial, askedToReapply) {
				deadline = time.Now().Add(applyTimeout)
			}
			anyPending = anyPending || (!n.Active && !n.Down)
		}
		if !anyPending {
			return
		}
		if newest := r.history().newest; newest.Number != out.Pushed.Number {
			out.ReplacedBy = new(toAPIPushed(newest))
			return
		}
		if !timeutil.Sleep(ctx, awaitInterval) {
			return
		}
	}
}

// checkApplied records in n whether the member runs the configuration with this digest, and reports whether it is
// working on it. Unless the push is partial, it tells a member that has kept edited settings to replace them, and notes
// that in askedToReapply.
func (r *Manager) checkApplied(ctx context.Context, n *api.NodePushResult, digest string, partial bool, askedToReapply map[string]bool) (progress bool) {
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	s, err := methodState.Call(ctx, r.failWhenDown(r.o.Node.Call), n.Name, struct{}{})
	if err != nil {
		n.Down = r.isDown(n.Name)
		return false
	}
	installed := s.Applied == digest
	n.Active = !s.Switching && ((s.Digest == digest && !s.KeptEdits) || (partial && installed))
	if installed && s.KeptEdits && !partial && !askedToReapply[n.Name] {
		_, err := methodReapply.Call(ctx, r.failWhenDown(r.o.Node.Call), n.Name, struct{}{})
		askedToReapply[n.Name] = err == nil
	}
	n.Error = s.Error
	if n.Active && !s.Stuck {
		n.Error = ""
	}
	return (s.Applying || s.Switching) && s.Error == "" // retrying after an error is no progress
}

// downGrace is how long a member must be down before an RPC to it is abandoned. A busy one can miss some heartbeats.
const downGrace = 2 * time.Second

// failWhenDown returns a transport whose RPCs fail with wire.ErrUnreachable once the member is known to be down.
func (r *Manager) failWhenDown(send rpc.Transport) rpc.Transport {
	return func(ctx context.Context, node, method string, request []byte) ([]byte, error) {
		ctx, cancel := context.WithCancelCause(ctx)
		var watcher sync.WaitGroup
		defer watcher.Wait()
		defer cancel(nil)
		watcher.Go(func() {
			r.awaitDown(ctx, node)
			cancel(wire.ErrUnreachable)
		})
		response, err := send(ctx, node, method, request)
		if err != nil && errors.Is(context.Cause(ctx), wire.ErrUnreachable) {
			return nil, wire.ErrUnreachable
		}
		return response, err
	}
}

// awaitDown waits until a member has been down for downGrace, or ctx ends.
func (r *Manager) awaitDown(ctx context.Context, name string) {
	for aliveAt := time.Now(); time.Since(aliveAt) < downGrace && timeutil.Sleep(ctx, awaitInterval); {
		if !r.isDown(name) {
			aliveAt = time.Now()
		}
	}
}

// isDown reports whether a member is known to be down.
func (r *Manager) isDown(name string) bool {
	return slices.ContainsFunc(r.o.Node.Nodes(), func(n health.NodeStatus) bool { return n.Name == name && !n.Alive })
}
