package clustercmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/mail"
)

// transferTimeout is how long "cluster cordon" waits for other nodes to take over the node's shards.
const transferTimeout = 10 * time.Second

type cordonCmd struct {
	cli.Target
	Node string `arg:"" help:"Name of the node."`
}

// Run cordons the node, and warns if it keeps any shards or if other nodes may depend on it.
func (c *cordonCmd) Run(ctx context.Context, s cli.Streams) error {
	return cli.RunChange(ctx, &c.Target, s, c.Node+" is cordoned", func(client *api.Client, ctx context.Context) (api.Result, error) {
		before, statusErr := client.Call(ctx, api.ProcClusterStatus, struct{}{}) // the cordon ends the alerts about delegation to this node
		done, err := client.Change(ctx, api.ProcClusterCordon, api.CordonRequest{Node: c.Node})
		if err != nil {
			return done, err
		}
		if statusErr != nil {
			fmt.Fprintf(s.Err, "warning: cannot check whether other nodes need %s to deliver: %v\n", c.Node, statusErr)
		} else {
			c.warnOfFaultyNodes(s.Err, before.Alerts)
		}
		switch stillLed, err := c.awaitLeadershipTransfer(ctx, client); {
		case err != nil:
			fmt.Fprintf(s.Err, "warning: cannot check whether %s has handed over its shards: %v\n", c.Node, err)
		case len(stillLed) > 0:
			fmt.Fprintf(s.Err, "warning: %s still leads shards %s, and delivers their mail until another node can take over\n",
				c.Node, strings.Trim(fmt.Sprint(stillLed), "[]"))
		}
		return done, nil
	})
}

// warnOfFaultyNodes prints a warning for each other node that is known to be unable to deliver some mail.
func (c *cordonCmd) warnOfFaultyNodes(w io.Writer, alerts []api.Alert) {
	for _, a := range alerts {
		cannotDeliver := a.Name == "QuorumtaNodeCannotDeliver" || a.Name == "QuorumtaNextHopCheckFails"
		if cannotDeliver && a.Node != c.Node {
			fmt.Fprintf(w, "warning: mail that only %s can deliver now waits and may expire; check the other nodes with quorumta test delivery. %s reports: %s\n",
				c.Node, a.Node, mail.Printable(a.Summary))
		}
	}
}

// awaitLeadershipTransfer waits up to transferTimeout until the node leads no shard, and returns those that it still leads.
func (c *cordonCmd) awaitLeadershipTransfer(ctx context.Context, client *api.Client) ([]uint16, error) {
	deadline := time.Now().Add(transferTimeout)
	for {
		status, err := client.Call(ctx, api.ProcClusterStatus, struct{}{})
		if err != nil {
			return nil, err
		}
		var stillLed []uint16
		for _, n := range status.Nodes {
			if n.Name == c.Node {
				stillLed = n.LeaderOf
			}
		}
		hasSuccessor := slices.ContainsFunc(status.Nodes, func(n api.Node) bool { return n.Alive && !n.Cordoned && !n.Witness })
		if len(stillLed) == 0 || !hasSuccessor || time.Now().After(deadline) {
			return stillLed, nil
		}
		select {
		case <-time.After(waitInterval):
		case <-ctx.Done():
			return stillLed, nil
		}
	}
}

type uncordonCmd struct {
	cli.Target
	Node string `arg:"" help:"Name of the node."`
}

// Run uncordons the node.
func (c *uncordonCmd) Run(ctx context.Context, s cli.Streams) error {
	return cli.RunChange(ctx, &c.Target, s, c.Node+" may lead and deliver again",
		func(client *api.Client, ctx context.Context) (api.Result, error) {
			return client.Change(ctx, api.ProcClusterUncordon, api.CordonRequest{Node: c.Node})
		})
}

type replicasCmd struct {
	cli.Target
	Count int `arg:"" help:"Number of replicas of each shard: 3 to tolerate one failed node, or 5 to tolerate two. It cannot be lowered again."`
}

// Run raises the number of replicas.
func (c *replicasCmd) Run(ctx context.Context, s cli.Streams) error {
	if !slices.Contains([]int{1, 3, 5}, c.Count) {
		return cli.UsageError{Text: fmt.Sprintf("cannot use %d replicas; the number must be 1, 3 or 5", c.Count)}
	}
	text := fmt.Sprintf("replica count set; each shard will grow to %d replicas, provided that the cluster has as many nodes (see quorumta cluster status). The count cannot be lowered again", c.Count)
	return cli.RunChange(ctx, &c.Target, s, text,
		func(client *api.Client, ctx context.Context) (api.Result, error) {
			return client.Change(ctx, api.ProcClusterReplicas, api.ReplicasRequest{Count: c.Count})
		})
}

// defaultReplicas is the replica count that even a standalone node has by default.
const defaultReplicas = 3

// printReplicaTarget prints the replica count if the shards have not reached it. A cluster that is too small for the
// default count is normal.
func printReplicaTarget(w io.Writer, status *api.Status) {
	target := status.ReplicaCount
	belowTarget := func(sh api.Shard) bool {
		voters := 0
		for _, r := range sh.Replicas {
			if r.Voter {
				voters++
			}
		}
		return len(sh.Replicas) > 0 && voters < target
	}
	switch nodes := len(status.Nodes); {
	case nodes < target && target > defaultReplicas:
		fmt.Fprintf(w, "\nthe target of %d replicas per shard needs %d nodes, and the cluster has %d\n", target, target, nodes)
	case nodes >= target && slices.ContainsFunc(status.Shards, belowTarget):
		fmt.Fprintf(w, "\nthe target of %d replicas per shard has not been reached yet\n", target)
	}
}
