package admin

import (
	"context"
	"time"

	"connectrpc.com/connect"

	"quorumta/admin/api"
	"quorumta/internal/goroutine"
	"quorumta/internal/rpc"
)

const (
	// callLocalStatus is the RPC that fetches a member's local status.
	callLocalStatus rpc.Method[struct{}, api.LocalStatus] = "admin.own"
	// memberTimeout is how long a status request waits for other members.
	memberTimeout = 2 * time.Second
)

// SetLocalStatus sets the function that returns this node's local status, and registers the RPC through which other
// members fetch it. Call it before the node runs.
func (s *Server) SetLocalStatus(localStatus func() api.LocalStatus) {
	s.localStatus = localStatus
	callLocalStatus.Handle(s.node, func(ctx context.Context, _ struct{}) (api.LocalStatus, error) {
		return s.localStatusFor(rpc.Caller(ctx)), nil
	})
}

// SetDrift sets the function that compares the members' local files. Call it before Serve.
func (s *Server) SetDrift(compare func(context.Context) *api.Drift) { s.drift = compare }

// fillLocalStatus concurrently fetches the local status of each live member into status, and compares their
// files. Members that do not respond are left unchanged.
func (s *Server) fillLocalStatus(ctx context.Context, status *api.Status) {
	if s.localStatus == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	var group goroutine.Group
	if s.drift != nil {
		group.Go(func() { status.Drift = s.drift(ctx) })
	}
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
func (s *Server) renewCertificates(ctx context.Context, q *api.RenewRequest) (*api.RenewResponse, error) {
	if s.authority.Renew == nil {
		return nil, connect.NewError(connect.CodeFailedPrecondition, errNoAuthority)
	}
	if q.Node != "" {
		if err := s.checkMember(q.Node); err != nil {
			return nil, err
		}
	}
	return s.authority.Renew(ctx, q.Node)
}
