package clustercmd

import (
	"cmp"
	"context"
	"errors"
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
	Node    string        `arg:"" optional:"" help:"Name of the node. Default: all nodes."`
	Local   bool          `help:"Wait only for the node that the configuration file belongs to."`
	Spare   bool          `help:"Also wait until the node can be stopped without delaying mail or losing the floating address, and would start again with its files and keys. For the only node of a cluster, only the latter counts."`
	Reserve bool          `help:"With --spare, which it implies, reserve the node for a restart, so that no other node is approved until this one has restarted and caught up, or for 15 minutes. Without a node name, it implies --local."`
	Wait    time.Duration `help:"Maximum time to wait. Afterward, the command exits with status 75." default:"5m"`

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
	c.Spare = c.Spare || c.Reserve
	if err := c.selectLocalNode(); err != nil {
		return err
	}
	client, err := c.Dial()
	if err != nil {
		return err
	}
	defer client.Close()
	waitCtx, cancel := context.WithTimeout(ctx, c.Wait)
	defer cancel()
	goal := api.CatchUpGoal{}
	reason := "the node did not respond"
	startedAt := time.Now()
	for {
		c.waited = time.Since(startedAt)
		status, err := client.Call(waitCtx, api.ProcClusterStatus, struct{}{})
		switch {
		case errors.Is(err, api.ErrRefused): // as by a node that was upgraded too early
			return err
		case err != nil:
			if waitCtx.Err() == nil {
				reason = err.Error()
			}
		case c.Node != "" && status.Control.Leader != "" && len(status.Shards) > 0 && !isMember(status, c.Node):
			return fmt.Errorf("%q is not a member of the cluster; run quorumta cluster status to list the nodes", c.Node)
		default:
			reason = c.obstacle(status, goal)
			if reason != "" {
				break
			}
			// --wait does not interrupt this request, which could leave a reservation behind.
			reserved, err := c.reserve(ctx, client, s, status)
			if err == nil {
				return c.printReady(s, status, reserved)
			}
			if !errors.Is(err, api.ErrRefused) && !errors.Is(err, api.ErrNoQuorum) {
				return err
			}
			reason = err.Error()
		}
		select {
		case <-time.After(waitInterval):
		case <-waitCtx.Done():
			return errutil.Mark(fmt.Errorf("stopped waiting: %s", reason), api.ErrNoQuorum)
		}
	}
}

// selectLocalNode sets c.Node from the configuration file, if the flags ask for that.
func (c *waitCmd) selectLocalNode() error {
	switch {
	case c.Local && (c.Node != "" || c.Admin != ""):
		return cli.UsageError{Text: "--local cannot be combined with a node name or --admin"}
	case c.Node != "", !c.Local && !c.Reserve:
		return nil
	case c.Admin != "":
		return cli.UsageError{Text: "with --admin, --reserve needs the name of a node"}
	}
	f, err := config.Locate(cmp.Or(c.Config, cli.DefaultConfig))
	if err != nil {
		return err
	}
	if f.Node == "" {
		return cli.UsageError{Text: "the configuration does not name its node; give the node's name, without --local"}
	}
	c.Node = f.Node
	return nil
}

// reserve implements --reserve, and reports whether a reservation was stored. It warns if one is needed but cannot be.
func (c *waitCmd) reserve(ctx context.Context, client *api.Client, s cli.Streams, status *api.Status) (bool, error) {
	if !c.Reserve || len(status.Nodes) == 1 {
		return false, nil
	}
	if !status.CanReserve {
		fmt.Fprintln(s.Err, "warning: the node's version cannot reserve a restart, so make sure that no other node is stopped at the same time")
		return false, nil
	}
	result, err := client.Change(ctx, api.ProcClusterReserve, api.ReserveRequest{Node: c.Node})
	for _, warning := range result.Warnings {
		fmt.Fprintln(s.Err, "warning:", mail.Printable(warning))
	}
	return result.Changed > 0, err
}

// selectedNodes returns the nodes that the command waits for.
func (c *waitCmd) selectedNodes(status *api.Status) []api.Node {
	return slices.DeleteFunc(slices.Clone(status.Nodes), func(n api.Node) bool { return c.Node != "" && n.Name != c.Node })
}

// printReady names the nodes that are ready, and the one that has been reserved.
func (c *waitCmd) printReady(s cli.Streams, status *api.Status, reserved bool) error {
	var names []string
	for _, n := range c.selectedNodes(status) {
		names = append(names, n.Name)
	}
	if c.JSON {
		return cli.PrintJSON(s.Out, struct {
			Ready    []string `json:"ready"`
			Reserved bool     `json:"reserved,omitempty"`
		}{names, reserved})
	}
	for _, name := range names {
		fmt.Fprintln(s.Out, name, "is ready and has caught up")
	}
	if reserved {
		fmt.Fprintf(s.Out, "%s is reserved; restart it within %.0f minutes\n", c.Node, api.ReservationLifetime.Minutes())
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
		if reason := goal.ObserveNode(status, n.Name); reason != "" {
			return reason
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
