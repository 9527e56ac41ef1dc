package setup

import (
	"context"
	"errors"

	"quorumta/cluster/control"
	"quorumta/node/pki"
)

// joinVerdict is a member's answer to joinRequest.Check.
type joinVerdict struct {
	// Obstacle says why the node cannot join at the moment, or is "".
	Obstacle string `json:"obstacle,omitempty"`
	// Replaces is the ID of the cluster from which the member was recovered, or "".
	Replaces string `json:"replaces,omitempty"`
	// Relay is the member's name if it can import the node's mail, which a witness cannot.
	Relay string `json:"relay,omitempty"`
	// Restricted means that the node would be a witness without access to mail.
	Restricted bool `json:"restricted,omitempty"`
}

// check answers a request that has Check set, and whose certificate, if any, has been verified.
func (reg *JoinServer) check(ctx context.Context, r joinRequest) (*joinResponse, error) {
	if len(r.Certificate) == 0 {
		if !reg.HasToken(ctx, r.Secret) {
			return nil, asJoinError(control.ErrToken)
		}
		if _, err := reg.Signer(); errors.Is(err, pki.ErrNoCAKey) {
			return nil, reg.noCAKeyError(ctx)
		}
	}
	resp := preflightResponse(r.Member.Name, reg.Files(false, r.Member.Witness))
	resp.Cluster = reg.Membership.ClusterID()
	resp.Verdict = &joinVerdict{
		Replaces: reg.Membership.FormerCluster().ID, Relay: reg.Relay, Restricted: r.Member.Witness && reg.Membership.RestrictsWitnesses(),
	}
	if err := reg.Membership.CheckJoin(ctx, r.Member); err != nil {
		resp.Verdict.Obstacle = err.Error()
	}
	return resp, nil
}
