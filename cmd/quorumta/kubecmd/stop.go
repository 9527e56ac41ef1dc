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

// Run waits while stopping the node would interrupt mail, and then reserves it. Neither a rolling update nor the
// deletion of a pod respects the disruption budget.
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
		status, err := node.Call(callCtx, api.ProcClusterStatus, struct{}{})
		if err != nil {
			return nil // a node that does not respond carries no shards
		}
		if err := reserveStop(callCtx, node, status, r.Node); err != nil && !r.isUninstalled(ctx) {
			return err
		}
		return nil
	})
}

// reserveStop reserves the named node, or returns why it should keep running. A node whose stop costs the cluster
// nothing needs no reservation.
func reserveStop(ctx context.Context, client *api.Client, status *api.Status, node string) error {
	isServing := slices.ContainsFunc(status.Nodes, func(n api.Node) bool {
		// A node whose filter is down, or that refuses clients, still votes and delivers.
		return n.Name == node && (n.NotReady == nil || n.NotReady.Reason == "dependency" || n.NotReady.Reason == "overloaded")
	})
	isNeeded := isServing && len(status.Nodes) > 1
	impact := status.KeyLoss(node)
	if isNeeded {
		impact = status.StopImpact(node)
	}
	if impact != "" {
		return fmt.Errorf("%s cannot be stopped, because %s", node, impact)
	}
	if !isNeeded {
		return nil
	}
	_, err := client.Change(ctx, api.ProcClusterReserve, api.ReserveRequest{Node: node})
	return err
}

// isUninstalled reports whether the headless Service is gone.
func (r *release) isUninstalled(ctx context.Context) bool {
	_, err := net.DefaultResolver.LookupHost(ctx, r.Name+"-nodes."+r.Namespace+".svc")
	var dnsErr *net.DNSError
	return errors.As(err, &dnsErr) && dnsErr.IsNotFound
}
