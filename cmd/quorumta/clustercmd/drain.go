package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/config"
	"quorumta/mail"
)

type drainCmd struct {
	cli.Target
	Node   string        `arg:"" help:"Name of the node to shut down gracefully."`
	Force  bool          `help:"Shut down the node even if the remaining nodes would be unable to accept or deliver some mail, if it would not start again, or if another node is reserved for a restart."`
	Wait   time.Duration `help:"Maximum time to wait for the node to exit; 0 returns immediately." default:"2m"`
	Ensure bool          `help:"Succeed without a change if the node is already draining, or if it is down."`
}

// Run starts draining the node and waits up to --wait for it to exit. With --ensure, a node that is already draining or
// down is left as it is.
func (c *drainCmd) Run(ctx context.Context, s cli.Streams) error {
	client, err := c.Dial()
	if err != nil {
		return err
	}
	defer client.Close()
	progress := s.Out
	if c.JSON {
		progress = io.Discard
	}
	var earlierState string
	if c.Ensure {
		earlierState, err = c.earlierDrain(ctx, client)
	}
	var result api.Result
	if earlierState != "" {
		result = *api.UnchangedResult(earlierState)
	} else if err == nil {
		result, err = client.Change(ctx, api.ProcClusterDrain, api.DrainRequest{Node: c.Node, Force: c.Force})
	}
	if err == nil {
		if c.Ensure && len(result.Skipped) > 0 {
			fmt.Fprintln(progress, cli.UnchangedPrefix, c.Node, "is", result.Skipped[0].Reason)
		} else {
			fmt.Fprintln(progress, c.Node, "is draining")
		}
	}
	if !c.JSON { // PrintResult prints them
		for _, warning := range result.Warnings {
			fmt.Fprintln(s.Err, "warning:", mail.Printable(warning))
		}
	}
	if err == nil && c.Wait != 0 && earlierState != nodeDown {
		err = c.awaitExit(ctx, client, progress)
	}
	if c.JSON {
		return cli.PrintResult(s, true, result, "", err)
	}
	return err
}

// The states in which a node needs no drain.
const (
	nodeDraining = "already draining"
	nodeDown     = "already down"
)

// earlierDrain returns nodeDraining, nodeDown, or "" if the node has to be drained.
func (c *drainCmd) earlierDrain(ctx context.Context, client *api.Client) (string, error) {
	if c.isStoppedLocalNode(ctx) {
		return nodeDown, nil
	}
	status, err := client.Call(ctx, api.ProcClusterStatus, struct{}{})
	if err != nil {
		return "", err
	}
	i := slices.IndexFunc(status.Nodes, func(n api.Node) bool { return n.Name == c.Node })
	if i < 0 { // the request reports this
		return "", nil
	}
	switch {
	case status.Nodes[i].Alive && status.Nodes[i].Draining:
		return nodeDraining, nil
	case !status.Nodes[i].Alive && status.Control.Leader != "": // without a quorum, the queried node may be the isolated one
		return nodeDown, nil
	}
	return "", nil
}

// isStoppedLocalNode reports whether the command's target is the node to drain, and nothing listens on its admin
// socket.
func (c *drainCmd) isStoppedLocalNode(ctx context.Context) bool {
	if c.Admin != "" {
		return false
	}
	f, err := config.Locate(cmp.Or(c.Config, cli.DefaultConfig))
	return err == nil && f.Node == c.Node && isStopped(ctx, f)
}

// awaitExit waits up to --wait for the draining node to exit.
func (c *drainCmd) awaitExit(ctx context.Context, client *api.Client, progress io.Writer) error {
	waitCtx, cancel := context.WithTimeout(ctx, c.Wait)
	defer cancel()
	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()
	for {
		status, err := client.Call(waitCtx, api.ProcClusterStatus, struct{}{})
		if err != nil && waitCtx.Err() == nil {
			return nil // assume that the queried node is the one that exited
		}
		if err == nil && !isAlive(status.Nodes, c.Node) {
			fmt.Fprintln(progress, c.Node, "is gone")
			return nil
		}
		select {
		case <-tick.C:
		case <-waitCtx.Done():
			return fmt.Errorf("%s is still running after %v; the drain continues, and quorumta cluster status shows its progress", c.Node, c.Wait)
		}
	}
}

// isAlive reports whether the named node is listed in nodes as alive.
func isAlive(nodes []api.Node, name string) bool {
	for _, n := range nodes {
		if n.Name == name {
			return n.Alive
		}
	}
	return false
}
