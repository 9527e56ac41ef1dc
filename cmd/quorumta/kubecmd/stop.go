package kubecmd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
)

type stopCmd struct {
	Release release       `embed:""`
	Wait    time.Duration `default:"4m" help:"Maximum time to wait."`
}

// Run waits while stopping the node would interrupt mail. Neither a rolling update nor the deletion of a pod
// respects the disruption budget.
func (c *stopCmd) Run(ctx context.Context, s cli.Streams) error {
	r := &c.Release
	r.log = s.Err
	f, err := r.inspectInstalled()
	if err != nil {
		return err
	}
	node := api.DialSocket(f.Admin.Socket)
	defer node.Close()
	ctx, cancel := context.WithTimeout(ctx, c.Wait)
	defer cancel()
	return r.retry(ctx, func() error {
		if exists(stopMarker(f)) {
			return nil
		}
		callCtx, cancel := context.WithTimeout(ctx, roundTimeout)
		defer cancel()
		status, err := node.Status(callCtx)
		if err != nil {
			return nil // a node that does not respond carries no shards
		}
		if impact := stopImpact(status, r.Node); impact != "" && !r.isUninstalled(callCtx) {
			return fmt.Errorf("%s cannot be stopped, because %s", r.Node, impact)
		}
		return nil
	})
}

// stopImpact returns why the node should keep running, or "" if waiting gains nothing.
func stopImpact(status *api.Status, node string) string {
	isServing := slices.ContainsFunc(status.Nodes, func(n api.Node) bool {
		// A node whose filter is down, or that refuses clients, still votes and delivers.
		return n.Name == node && (n.NotReady == nil || n.NotReady.Reason == "dependency" || n.NotReady.Reason == "overloaded")
	})
	if !isServing || len(status.Nodes) == 1 {
		return status.KeyLoss(node)
	}
	return status.StopImpact(node)
}

// isUninstalled reports whether the headless Service is gone.
func (r *release) isUninstalled(ctx context.Context) bool {
	_, err := net.DefaultResolver.LookupHost(ctx, r.Name+"-nodes."+r.Namespace+".svc")
	var dnsErr *net.DNSError
	return errors.As(err, &dnsErr) && dnsErr.IsNotFound
}
