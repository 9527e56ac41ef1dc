package node

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"quorumta/admin/api"
	"quorumta/cluster/health"
	"quorumta/config"
	"quorumta/node/compile"
	"quorumta/node/oauth"
)

// wireTokens creates the manager of the OAuth tokens for next hops.
func (n *node) wireTokens() (err error) {
	n.oauthTokens, err = oauth.New(oauth.Options{
		Cluster: n.cluster, Name: n.startConfig.Node,
		IsAlive: func(name string) bool {
			return slices.ContainsFunc(n.cluster.Nodes(), func(member health.NodeStatus) bool { return member.Name == name && member.Alive })
		},
		IsIsolated: func() bool { return n.fallback.Len() > 0 && (!n.reachesQuorum() || !n.queue.CanCommit(0)) },
		Dir:        filepath.Join(n.startConfig.DataDir, "oauth"), Now: n.queue.Now, Log: n.log, Meter: n.telemetry.Meter("delivery"),
	})
	return err
}

// statusTimeout limits how long Check waits for the running node.
const statusTimeout = 5 * time.Second

// failingTokens returns a line for each OAuth token that the running node cannot obtain or has let expire.
func failingTokens(ctx context.Context, f *config.File) (lines []string) {
	if len(compile.OAuthClients(f)) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	client := api.DialSocket(f.Admin.Socket)
	defer client.Close()
	status, err := client.Status(ctx)
	if err != nil {
		return nil // the node need not be running
	}
	for _, x := range status.Nodes {
		for _, t := range x.LocalStatus.Tokens {
			if expired := !t.Expires.IsZero() && !t.Expires.After(time.Now()); x.Name == f.Node && (t.Error != "" || expired) {
				lines = append(lines, fmt.Sprintf("%s: %s", f.Path(), t.Summary(time.Now())))
			}
		}
	}
	return lines
}
