package node

import (
	"context"
	"path/filepath"
	"slices"
	"time"

	"quorumta/admin/api"
	"quorumta/cluster/health"
	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/internal/rpc"
	"quorumta/node/oauth"
	"quorumta/toolchain/compile"
)

// wireTokens creates the manager of the OAuth tokens for next hops.
func (n *node) wireTokens() (err error) {
	n.oauthTokens, err = oauth.New(oauth.Options{
		Cluster: n.cluster, Name: n.startConfig.Node, IsSilent: n.isSilent,
		IsAlive: func(name string) bool {
			return slices.ContainsFunc(n.cluster.Nodes(), func(member health.NodeStatus) bool { return member.Name == name && member.Alive })
		},
		Call: n.cluster.Call,
		Others: func() (names []string) {
			for _, member := range n.cluster.Nodes() {
				if member.Name != n.cluster.Name() {
					names = append(names, member.Name)
				}
			}
			return names
		},
		IsIsolated: func() bool { return n.fallback.Len() > 0 && (!n.fallbackGate.reachesQuorum() || !n.queue.CanCommit(0)) },
		IsLastNode: n.fallbackGate.isLastNode, CopyDir: filepath.Join(n.startConfig.DataDir, "oauth-copies"),
		Dir: filepath.Join(n.startConfig.DataDir, oauth.Dir), Now: n.queue.Now, Log: n.log, Meter: n.telemetry.Meter("delivery"),
	})
	rpc.Register(n.cluster, n.oauthTokens.Handlers())
	return err
}

// statusTimeout limits how long Check waits for the running node.
const statusTimeout = 5 * time.Second

// failingTokens returns a finding for each OAuth token that the running node cannot obtain or has let expire.
func failingTokens(ctx context.Context, f *config.File) (found []strict.Finding) {
	if len(compile.OAuthClients(f)) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	client := api.DialSocket(f.Admin.Socket)
	defer client.Close()
	status, err := client.Call(ctx, api.ProcClusterStatus, struct{}{})
	if err != nil {
		return nil // the node need not be running
	}
	for _, x := range status.Nodes {
		for _, t := range x.LocalStatus.Tokens {
			if expired := !t.Expires.IsZero() && !t.Expires.After(time.Now()); x.Name == f.Node && (t.Error != "" || expired) {
				found = append(found, strict.Warningf(f.Path(), "%s", t.Summary(time.Now())))
			}
		}
	}
	return found
}
