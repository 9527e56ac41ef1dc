package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/config"
	"quorumta/internal/errutil"
	"quorumta/mail"
)

type waitCmd struct {
	cli.Target
	Node  string        `arg:"" optional:"" help:"Name of the node. Default: all nodes."`
	Local bool          `help:"Wait only for the node that the configuration file belongs to."`
	Spare bool          `help:"Also wait until the node can be stopped without delaying mail or losing the floating address, and would start again with its files and keys. For the only node of a cluster, only the latter counts."`
	Wait  time.Duration `help:"Maximum time to wait. Afterward, the command exits with status 75." default:"5m"`

	// waited is the time from the start of the command to its latest status request.
	waited time.Duration
}

// waitInterval is the pause between two status requests.
const waitInterval = 200 * time.Millisecond

// Run polls the cluster's status until the nodes are ready and have caught up.
func (c *waitCmd) Run(ctx context.Context, s cli.Streams) error {
	if c.Wait <= 0 {
		return cli.UsageError{Text: "--wait must be positive"}
	}
	if c.Local {
		if c.Node != "" || c.Admin != "" {
			return cli.UsageError{Text: "--local cannot be combined with a node name or --admin"}
		}
		f, err := config.Locate(cmp.Or(c.Config, cli.DefaultConfig))
		if err != nil {
			return err
		}
		if f.Node == "" {
			return cli.UsageError{Text: "the configuration does not name its node; replace --local with the node's name"}
		}
		c.Node = f.Node
	}
	client, err := c.Dial()
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, c.Wait)
	defer cancel()
	goal := api.CatchUpGoal{}
	reason := "the node did not respond"
	startedAt := time.Now()
	for {
		c.waited = time.Since(startedAt)
		status, err := client.Status(ctx)
		switch {
		case err != nil:
			if ctx.Err() == nil {
				reason = err.Error()
			}
		case c.Node != "" && status.Control.Leader != "" && len(status.Shards) > 0 && !isMember(status, c.Node):
			return fmt.Errorf("%q is not a member of the cluster; run quorumta cluster status to list the nodes", c.Node)
		default:
			reason = c.obstacle(status, goal)
			if reason == "" {
				return c.printReady(s, status)
			}
		}
		select {
		case <-time.After(waitInterval):
		case <-ctx.Done():
			return errutil.Mark(fmt.Errorf("stopped waiting: %s", reason), api.ErrNoQuorum)
		}
	}
}

// selectedNodes returns the nodes that the command waits for.
func (c *waitCmd) selectedNodes(status *api.Status) []api.Node {
	return slices.DeleteFunc(slices.Clone(status.Nodes), func(n api.Node) bool { return c.Node != "" && n.Name != c.Node })
}

// printReady names the nodes that are ready.
func (c *waitCmd) printReady(s cli.Streams, status *api.Status) error {
	var names []string
	for _, n := range c.selectedNodes(status) {
		names = append(names, n.Name)
	}
	if c.JSON {
		return cli.PrintJSON(s.Out, struct {
			Ready []string `json:"ready"`
		}{names})
	}
	for _, name := range names {
		fmt.Fprintln(s.Out, name, "is ready and has caught up")
	}
	return nil
}

// obstacle returns what the command is still waiting for, or "". It records in goal the log index that each shard's
// replicas must reach. --spare adds the conditions for stopping a node safely.
func (c *waitCmd) obstacle(status *api.Status, goal api.CatchUpGoal) string {
	if status.Control.Leader == "" || len(status.Shards) == 0 {
		return "the cluster has no quorum or has not started yet"
	}
	for _, n := range c.selectedNodes(status) {
		switch {
		case !n.Alive || n.Configuration == nil:
			return n.Name + " is not responding"
		case n.Draining || n.Leaving:
			return n.Name + " is shutting down"
		case n.NotReady != nil:
			return n.Name + " is not ready: " + n.NotReady.Detail
		case len(n.StoppedShards) > 0:
			return n.Name + " has stopped replicas"
		}
		for _, shard := range append([]api.Shard{status.Control}, status.Shards...) {
			if reason := goal.Obstacle(shard, n.Name); reason != "" {
				return reason
			}
		}
		if loss := status.KeyLoss(n.Name); c.Spare && loss != "" {
			return n.Name + " cannot be stopped, because " + loss + "; " + api.KeyAdvice
		}
		if lost := status.RestartWarnings(n.Name); c.Spare && len(lost) > 0 {
			return n.Name + " cannot be stopped: " + lost[0]
		}
		if reason, _ := status.RestartObstacle(n.Name); c.Spare && reason != "" {
			return n.Name + " cannot be stopped, because " + reason
		}
		if impact := status.StopImpact(n.Name); c.Spare && impact != "" && len(status.Nodes) > 1 {
			return n.Name + " cannot be stopped, because " + impact
		}
		// Only a check since the start of the command shows that keepalived has not just been stopped.
		if loss := status.AddressLoss(n.Name, c.waited); c.Spare && loss != "" {
			return n.Name + " cannot be stopped, because " + mail.Printable(loss) + "; quorumta cluster status shows how to repair that"
		}
	}
	return ""
}
