package admin

import (
	"context"
	"encoding/json"
	"time"

	"connectrpc.com/connect"

	"quorumta/internal/admin/api"
	"quorumta/internal/system/panics"
)

const (
	// callOwn asks a member what it has of its own.
	callOwn = "admin.own"
	// ownBound is how long a status waits for members that do not answer.
	ownBound = 2 * time.Second
)

// OfferOwn lets the status of the cluster tell what each member has of its own; own is this
// node's. It is called before the node runs.
func (s *Server) OfferOwn(own func() api.Own) {
	s.own = own
	s.node.Handle(callOwn, func(context.Context, string, []byte) ([]byte, error) { return json.Marshal(own()) })
}

// askOwn completes the members by what they say of themselves.
func (s *Server) askOwn(ctx context.Context, nodes []api.Node) {
	if s.own == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, ownBound)
	defer cancel()
	var asking panics.Group
	for i := range nodes {
		x := &nodes[i]
		switch {
		case x.Name == s.node.Name():
			x.Own = s.own()
		case x.Alive:
			asking.Go(func() {
				var own api.Own
				if text, err := s.node.Call(ctx, x.Name, callOwn, nil); err == nil && json.Unmarshal(text, &own) == nil {
					x.Own = own
				}
			})
		}
	}
	asking.Wait()
}

// renew has members renew their certificates.
func (s *Server) renew(ctx context.Context, q *api.RenewRequest) (*api.Renewed, error) {
	if s.authority.Renew == nil {
		return nil, connect.NewError(connect.CodeFailedPrecondition, errNoAuthority)
	}
	if q.Node != "" {
		if err := s.member(q.Node); err != nil {
			return nil, err
		}
	}
	return s.authority.Renew(ctx, q.Node)
}
