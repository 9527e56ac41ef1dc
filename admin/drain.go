package admin

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"

	"quorumta/admin/api"
	"quorumta/cluster"
	"quorumta/internal/rpc"
)

// callDrain is the RPC that tells a node to start draining. The response is empty unless it has been told
// before.
const callDrain rpc.Method[rpc.Raw, rpc.Raw] = "admin.drain"

// drainer stops a node, or reserves its restart, if the cluster can spare it.
type drainer struct {
	*clusterView
	reservations *reservationKeeper
	reporter     *StatusReporter
	// drainRequested is set by the first callDrain.
	drainRequested atomic.Bool
}

// newDrainer returns a drainer, and registers the RPC that calls drain to stop this node.
func newDrainer(view *clusterView, reservations *reservationKeeper, reporter *StatusReporter, drain func()) *drainer {
	s := &drainer{clusterView: view, reservations: reservations, reporter: reporter}
	callDrain.Handle(view.node, func(context.Context, rpc.Raw) (rpc.Raw, error) {
		if s.drainRequested.Swap(true) {
			return []byte{1}, nil
		}
		drain()
		return nil, nil
	})
	return s
}

// drainNode tells a member to start draining. Unless forced, it first reserves the member, and refuses if stopping it
// would delay mail.
func (s *drainer) drainNode(ctx context.Context, q *api.DrainRequest) (*api.Result, error) {
	if err := s.checkMember(q.Node); err != nil {
		return nil, err
	}
	if q.Force {
		return s.startDrain(ctx, q.Node)
	}
	granted, err := s.reservations.approveStop(ctx, q.Node, s.checkSafeToDrain)
	if err != nil {
		return nil, err
	}
	done, err := s.startDrain(ctx, q.Node)
	if err != nil {
		s.reservations.withdrawApproval(ctx, granted)
		return nil, err
	}
	done.Warnings = append(done.Warnings, granted.warnings...)
	return done, nil
}

// startDrain tells a member to start draining, without any check.
func (s *drainer) startDrain(ctx context.Context, name string) (*api.Result, error) {
	before := api.Status{Encryption: s.encryptionStatus()}
	repeated, err := callDrain.Call(ctx, s.node.Call, name, nil)
	if err != nil {
		return nil, fmt.Errorf("cannot drain %s: %w", name, err)
	}
	if len(repeated) > 0 {
		return api.UnchangedResult("already draining"), nil
	}
	done := api.ChangedResult(1)
	done.Warnings = before.RestartWarnings(name)
	return done, nil
}

// reserveNode reserves a member that the caller is going to stop. Whether it would start again is for the caller to
// check, because a replaced pod has other files.
func (s *drainer) reserveNode(ctx context.Context, q *api.ReserveRequest) (*api.Result, error) {
	if err := s.checkMember(q.Node); err != nil {
		return nil, err
	}
	if s.node.Restricted() && q.Node != s.node.Name() {
		return nil, invalidArgumentf("%s can reserve only itself: %w", s.node.Name(), cluster.ErrRestricted)
	}
	granted, err := s.reservations.approveStop(ctx, q.Node, s.checkSafeToReserve)
	if err != nil {
		return nil, err
	}
	if ctx.Err() != nil { // the caller has left
		s.reservations.withdrawApproval(ctx, granted)
		return nil, ctx.Err()
	}
	if granted.reserved {
		return api.ChangedResult(1), nil
	}
	done := api.UnchangedResult("no reservation was stored")
	done.Warnings = granted.warnings
	return done, nil
}

// checkSafeToDrain returns an error if stopping the named node would delay mail. The only node of a cluster may
// stop unless that would lose an encryption key, or it would not start again.
func (s *drainer) checkSafeToDrain(ctx context.Context, name string) error {
	status, err := s.reporter.statusAfterStartCheck(ctx, name)
	if err != nil {
		return err
	}
	if reason := status.KeyLoss(name); reason != "" {
		return failedPreconditionf("cannot stop %s, because %s; %s", name, reason, api.KeyAdvice)
	}
	if reason, _ := status.RestartObstacle(name); reason != "" {
		return failedPreconditionf("cannot stop %s, because %s; to stop it anyway, use --force", name, reason)
	}
	reason := status.StopImpact(name)
	if reason == "" || len(status.Nodes) == 1 {
		return nil
	}
	var down []string
	for _, n := range status.Nodes {
		if n.Name != name && (!n.Alive || n.Draining) {
			down = append(down, n.Name)
		}
	}
	first := "wait until the other nodes are ready and have caught up (see quorumta cluster status)"
	if len(down) > 0 {
		first = "start " + strings.Join(down, " and ") + " first"
	} else if r := status.Reservation; r != nil && r.Node != name {
		first = "restart " + r.Node + " first"
	}
	return failedPreconditionf("cannot stop %s without delaying mail, because %s; %s, or use --force", name, reason, first)
}

// checkSafeToReserve returns an error if the other nodes cannot do without the named one.
func (s *drainer) checkSafeToReserve(ctx context.Context, name string) error {
	status, err := s.reporter.status(ctx, nil)
	if err != nil {
		return err
	}
	if reason := status.StopImpact(name); reason != "" && len(status.Nodes) > 1 {
		return failedPreconditionf("%s cannot be stopped, because %s", name, reason)
	}
	return nil
}
