package admin

import (
	"context"
	"log/slog"
	"time"

	"quorumta/admin/api"
	"quorumta/internal/goroutine"
	"quorumta/internal/rpc"
	"quorumta/queue"
)

const (
	// callLocalStatus is the RPC that fetches a member's local status.
	callLocalStatus rpc.Method[struct{}, api.LocalStatus] = "admin.own"
	// memberTimeout is how long a status request waits for other members.
	memberTimeout = 2 * time.Second
)

// StatusReporter assembles the status of the cluster from this node's view and the reports of the other members.
type StatusReporter struct {
	*clusterView
	queue          *queue.Queue
	destinations   *Destinations
	reservations   *reservationKeeper
	digestKeys     *digestKeys
	configurations Configurations
	localStatus    func() api.LocalStatus
	drift          func(context.Context) *api.Drift
	fillProblems   func(*api.Status)
	log            *slog.Logger
}

// newStatusReporter returns a StatusReporter, and registers the RPC through which other members fetch this node's status.
func newStatusReporter(d *Dependencies, view *clusterView, reservations *reservationKeeper, keys *digestKeys) *StatusReporter {
	s := &StatusReporter{
		clusterView: view, queue: d.Queue, destinations: d.Destinations, reservations: reservations, digestKeys: keys,
		configurations: d.Configurations, localStatus: d.LocalStatus, drift: d.Drift, fillProblems: d.FillProblems, log: d.Log,
	}
	callLocalStatus.Handle(s.node, func(ctx context.Context, _ struct{}) (api.LocalStatus, error) {
		return s.localStatusFor(rpc.Caller(ctx)), nil
	})
	return s
}

// fillLocalStatus concurrently fetches the local status of each live member into status, and compares their
// files. Members that do not respond are left unchanged.
func (s *StatusReporter) fillLocalStatus(ctx context.Context, status *api.Status) {
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	var group goroutine.Group
	group.Go(func() { status.Drift = s.drift(ctx) })
	responses := rpc.Responses(callLocalStatus.CallAll(ctx, s.node.Call, s.node.LivePeers(), memberTimeout, struct{}{}))
	responses[s.node.Name()] = s.localStatus()
	for i, x := range status.Nodes {
		if local, ok := responses[x.Name]; ok {
			status.Nodes[i].LocalStatus = local
		}
	}
	status.FillFloatingAddresses()
	group.Wait()
}

// renewCertificates renews the certificate of one member, or of all members.
func (s *AccessManager) renewCertificates(ctx context.Context, q *api.RenewRequest) (*api.RenewResponse, error) {
	if q.Node != "" {
		if err := s.checkMember(q.Node); err != nil {
			return nil, err
		}
	}
	return s.authority.Renew(ctx, q.Node)
}
