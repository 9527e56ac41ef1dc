package clustercmd

import (
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"text/tabwriter"
	"time"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/internal/keepalived"
	"quorumta/internal/timeutil"
)

type tokenCmd struct {
	cli.Target
	For    string            `help:"Validity period of the token, such as 15m, 4h or 7d." default:"24h" placeholder:"DURATION"`
	Role   string            `help:"Create an access token for the admin port with this role: viewer, operator or admin. Default: create a join token." enum:"viewer,operator,admin," default:""`
	Limit  *applicationLimit `embed:""`
	Name   string            `help:"With --role: name of the token's owner, as it will appear in the audit log."`
	Dir    string            `help:"With --role: write the token to this new directory, for use with --credentials. Default: print the token."`
	Ensure bool              `help:"With --role and --dir: succeed without a change if the directory has a valid token with this name, role and applications. Any other content is an error."`
}

// Run creates a join token and prints it. With --role, it creates an access token instead.
func (c *tokenCmd) Run(ctx context.Context, s cli.Streams) error {
	lifetime, err := timeutil.ParseDuration(c.For)
	if err != nil {
		return cli.UsageError{Text: "--for " + c.For + ": " + err.Error()}
	}
	if lifetime < time.Second {
		return cli.UsageError{Text: "--for " + c.For + ": the validity period must be at least 1s"}
	}
	if c.Ensure && c.Dir == "" {
		return cli.UsageError{Text: "--ensure requires --role, --name and --dir, because the cluster cannot show a token again"}
	}
	if c.Role != "" || c.Name != "" || c.Dir != "" || c.Limit.App != nil || c.Limit.Allow != nil {
		return c.createAccessToken(ctx, s, lifetime)
	}
	type created struct {
		*api.TokenResponse
		cli.ChangeResult
	}
	advice := joinAdvice(&api.Status{})
	generate := func(client *api.Client, ctx context.Context) (created, error) {
		t, err := client.CreateJoinToken(ctx, lifetime)
		if err == nil {
			if t.NoSigner {
				fmt.Fprintln(s.Err, `warning: no running member has the CA key, so none can admit a node; see "Replace a dead node" in docs/operations.md`)
			}
			if status, err := client.Call(ctx, api.ProcClusterStatus, struct{}{}); err == nil { // the token is valid regardless
				warnAboutLoopback(s.Err, status.Nodes)
				advice = joinAdvice(status)
			}
		}
		return created{t, cli.ResultIfChanged(true)}, err
	}
	return cli.RunChangeQuery(ctx, &c.Target, s, generate, func(t created) error {
		fmt.Fprintf(s.Err, "this token can be used once, until %s; on the new machine, %s\n", t.Expires.Format(time.RFC3339), advice)
		_, err := fmt.Fprintln(s.Out, t.TokenResponse.Token)
		return err
	})
}

// joinAddress returns the cluster address of a running full member, or a placeholder if none is known.
func joinAddress(status *api.Status) string {
	for _, n := range status.Nodes {
		if n.Alive && !n.Witness && !n.Leaving && n.Address != "" {
			return quoteWord(n.Address)
		}
	}
	return "HOST:PORT"
}

// joinAdvice says how to use a join token in a cluster with this status.
func joinAdvice(status *api.Status) string {
	command := "quorumta init --join " + joinAddress(status)
	addresses := status.FloatingAddresses
	if len(addresses) == 0 {
		return "run " + command + " and enter it"
	}
	var commands []string
	for _, f := range addresses {
		commands = append(commands, command+keepalived.JoinFlags(f.Address, f.RouterID))
	}
	return "run " + strings.Join(commands, " or ") + " and enter it" + keepalived.JoinExceptionHint
}

// warnAboutLoopback says what to do if other machines cannot reach a member.
func warnAboutLoopback(w io.Writer, members []api.Node) {
	for _, n := range members {
		if host, _, _ := net.SplitHostPort(n.Address); host == "localhost" || net.ParseIP(host).IsLoopback() {
			fmt.Fprintf(w, "warning: %s has the loopback address %s, so only nodes on its machine can join; for other machines, "+
				"first put its network address in cluster.members and cluster.listen, and restart it\n", n.Name, n.Address)
			return
		}
	}
}

// createAccessToken creates a token for the admin port, and prints it or writes it to --dir.
func (c *tokenCmd) createAccessToken(ctx context.Context, s cli.Streams, lifetime time.Duration) error {
	if c.Role == "" || c.Name == "" {
		return cli.UsageError{Text: "an access token needs both --role and --name; omit --role, --name, --app, --allow and --dir to create a join token"}
	}
	q := api.AccessRequest{
		Name: c.Name, Role: api.StoredRole(c.Role), Applications: c.Limit.App, Allow: c.Limit.Allow,
		LifetimeSeconds: api.LifetimeSeconds(lifetime), By: cli.CurrentUser(),
	}
	if c.Ensure && exists(c.Dir) {
		return verifyGrant(ctx, &c.Target, s, c.Dir, kindToken, q)
	}
	if err := requireAbsent(c.Dir); err != nil {
		return err
	}
	generate := func(client *api.Client, ctx context.Context) (grantResult, error) {
		a, err := client.Call(ctx, api.ProcAccessGrant, q)
		if err == nil && c.Dir != "" {
			err = writeCredentials(c.Dir, a, nil)
		}
		return grantResult{a, cli.ResultIfChanged(true)}, err
	}
	return cli.RunChangeQuery(ctx, &c.Target, s, generate, func(a grantResult) error {
		if c.Dir != "" {
			_, err := fmt.Fprintln(s.Out, describeGrant(a.Access, time.RFC3339)+credentialsAdvice, c.Dir)
			return err
		}
		fmt.Fprintf(s.Err, "%s; send the token in the HTTP header Authorization: Bearer TOKEN\n", describeGrant(a.Access, time.RFC3339))
		_, err := fmt.Fprintln(s.Out, a.Token)
		return err
	})
}

type removeCmd struct {
	cli.Target
	Node  string        `arg:"" help:"Name of the node to remove."`
	Force bool          `help:"Remove the node even if too few of the remaining nodes are running to form a quorum."`
	Wait  time.Duration `help:"Maximum time to wait for the removal to finish; 0 returns immediately." default:"10m"`
	cli.EnsureFlag
}

// maxUnresponsiveTime is how long "cluster remove" keeps polling a node that does not respond.
const maxUnresponsiveTime = 10 * time.Second

// Run starts removing the node and waits up to --wait until it is no longer a member.
func (c *removeCmd) Run(ctx context.Context, s cli.Streams) error {
	client, err := c.Dial()
	if err != nil {
		return err
	}
	defer client.Close()
	if status, err := client.Call(ctx, api.ProcClusterStatus, struct{}{}); err == nil {
		warnOfFallbackMail(s.Err, status, c.Node)
	}
	done, err := client.Change(ctx, api.ProcClusterRemove, api.RemoveRequest{Node: c.Node, Force: c.Force, Ensure: c.Ensure})
	if err != nil {
		return err
	}
	if done.Changed == 0 {
		if status, err := client.Call(ctx, api.ProcClusterStatus, struct{}{}); err == nil && !isMember(status, c.Node) {
			return c.printResult(s, done, true)
		}
	}
	if c.Wait == 0 {
		return c.printResult(s, done, false)
	}
	if !c.JSON {
		fmt.Fprintln(s.Out, c.Node, "is leaving")
	}
	waitCtx, cancel := context.WithTimeout(ctx, c.Wait)
	defer cancel()
	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()
	for lastResponse := time.Now(); ; {
		status, err := client.Call(waitCtx, api.ProcClusterStatus, struct{}{})
		switch {
		case err == nil && !isMember(status, c.Node):
			return c.printResult(s, done, true)
		case err == nil:
			lastResponse = time.Now()
		case time.Since(lastResponse) > maxUnresponsiveTime:
			cancel()
		}
		select {
		case <-tick.C:
		case <-waitCtx.Done():
			if err != nil && status == nil {
				return fmt.Errorf("the removal of %s has started, but this command lost its connection; run quorumta cluster status on another node to check progress: %w", c.Node, err)
			}
			return fmt.Errorf("%s has not left after %v; the removal continues; run quorumta cluster status to see the node's remaining replicas", c.Node, c.Wait)
		}
	}
}

// removeResult is the output of "cluster remove --json".
type removeResult struct {
	api.Result
	Node string `json:"node"`
	// Removed is true once the node is no longer a member.
	Removed bool `json:"gone"`
}

// printResult reports that the node has left the cluster or, if removed is false, that it is leaving.
func (c *removeCmd) printResult(s cli.Streams, result api.Result, removed bool) error {
	if c.JSON {
		return cli.PrintJSON(s.Out, removeResult{result, c.Node, removed})
	}
	if result.Changed == 0 {
		_, err := fmt.Fprintln(s.Out, cli.UnchangedPrefix, c.Node, map[bool]string{true: "is not a member", false: "is already leaving"}[removed])
		return err
	}
	status := "is leaving"
	if removed {
		status = "has left"
		fmt.Fprintf(s.Err, "if the node held the CA's private key (cluster.tls.ca_key), destroy its disk or run quorumta cluster certificate rotate\n")
	}
	_, err := fmt.Fprintln(s.Out, c.Node, status)
	return err
}

// isMember reports whether status lists the named node.
func isMember(status *api.Status, name string) bool {
	for _, n := range status.Nodes {
		if n.Name == name {
			return true
		}
	}
	return false
}

type shardsCmd struct {
	cli.Target
	Count int `arg:"" help:"Number of shards (partitions of the queue). Use 0 for one shard per node."`
}

// Run sets the number of shards.
func (c *shardsCmd) Run(ctx context.Context, s cli.Streams) error {
	// A message ID has 12 bits for its shard.
	if c.Count < 0 || c.Count > 4095 {
		return cli.UsageError{Text: fmt.Sprintf("cannot use %d shards; the number must be between 0 and 4095", c.Count)}
	}
	return cli.RunChange(ctx, &c.Target, s, "shard count set; new shards will be created, and surplus shards removed once they are empty (see quorumta cluster status)",
		func(client *api.Client, ctx context.Context) (api.Result, error) {
			return client.Change(ctx, api.ProcClusterShards, api.ShardsRequest{Count: c.Count})
		})
}

type upgradeCmd struct {
	Status upgradeStatusCmd `cmd:"" help:"Show which software version each node runs and which storage format version it supports."`
	Finish upgradeFinishCmd `cmd:"" help:"Finalize the upgrade and enable the new storage format. You cannot downgrade afterward." example:"quorumta cluster upgrade finish\nquorumta cluster upgrade finish --without mx3"`
}

type upgradeStatusCmd struct {
	cli.Target
}

// Run prints each node's software version and supported format version.
func (c *upgradeStatusCmd) Run(ctx context.Context, s cli.Streams) error {
	request := cli.Request(api.ProcClusterUpgradeStatus, struct{}{})
	return cli.RunQuery(ctx, &c.Target, s, request, func(u *api.Upgrade) error { return printUpgradeStatus(s, u) })
}

// printUpgradeStatus prints each node's versions and the next step of the upgrade.
func printUpgradeStatus(s cli.Streams, u *api.Upgrade) error {
	w := tabwriter.NewWriter(s.Out, 0, 8, 2, ' ', 0)
	fmt.Fprintln(w, "NODE\tVERSION\tFORMAT")
	for _, r := range u.Members {
		fmt.Fprintf(w, "%s\t%s\t%d\n", r.Node, r.Version, r.FormatVersion)
	}
	fmt.Fprintf(w, "\nthe cluster is using format version %d; all nodes support version %d\n", u.FormatVersion, u.CommonFormatVersion)
	switch {
	case u.Waiting != "":
		fmt.Fprintln(w, u.Waiting)
	case u.CommonFormatVersion < u.FormatVersion:
		fmt.Fprintln(w, "the nodes with an older format version cannot take part; start them with the new version, or replace them")
	case u.CommonFormatVersion < u.NewestFormatVersion:
		fmt.Fprintf(w, "some nodes support format version %d; upgrade the others, then run quorumta cluster upgrade finish\n", u.NewestFormatVersion)
	case u.FormatVersion < u.CommonFormatVersion:
		fmt.Fprintln(w, "ready for quorumta cluster upgrade finish; until you run it, any node can still be downgraded to release 28b0bacb, but to no earlier one")
	default:
		fmt.Fprintln(w, "nothing to finish")
	}
	return w.Flush()
}

type upgradeFinishCmd struct {
	cli.Target
	Without []string `help:"After an upgrade with all nodes stopped, raise the old format version without waiting for these nodes, which must be down. Run it on a waiting node." placeholder:"NODE"`
}

// Run finalizes the upgrade by enabling the newest format version that all nodes support.
func (c *upgradeFinishCmd) Run(ctx context.Context, s cli.Streams) error {
	type result struct {
		*api.FinishUpgradeResponse
		cli.ChangeResult
	}
	finish := func(client *api.Client, ctx context.Context) (result, error) {
		u, err := client.Call(ctx, api.ProcClusterUpgradeFinish, api.FinishUpgradeRequest{Without: c.Without})
		return result{u, cli.ResultIfChanged(err == nil && u.Changed > 0)}, err
	}
	return cli.RunChangeQuery(ctx, &c.Target, s, finish, func(u result) error {
		text := "the cluster now uses"
		if u.Changed == 0 {
			text = cli.UnchangedPrefix + " the cluster already uses"
		}
		_, err := fmt.Fprintln(s.Out, text, "format version", u.FormatVersion)
		if err == nil && u.CommonFormatVersion < u.NewestFormatVersion {
			fmt.Fprintf(s.Err, "only some nodes support format version %d; upgrade the others and run this command again\n", u.NewestFormatVersion)
		}
		return err
	})
}

type skipCmd struct {
	cli.Target
	Shard uint16 `arg:"" help:"Shard number, as shown by \"cluster status\"."`
	Index uint64 `arg:"" help:"Index of the Raft log entry to skip. A node logs this index when it fails to apply the entry."`
	Force bool   `help:"Skip the Raft log entry even if no reachable node is stuck on it. Skipping a valid entry discards the queue changes that it contains."`
}

// Run asks the cluster to skip a Raft log entry that cannot be applied.
func (c *skipCmd) Run(ctx context.Context, s cli.Streams) error {
	done := fmt.Sprintf("skipped entry %d of shard %d; the affected messages are on hold (see quorumta queue list --state held)", c.Index, c.Shard)
	return cli.RunChange(ctx, &c.Target, s, done, func(client *api.Client, ctx context.Context) (api.Result, error) {
		return client.Change(ctx, api.ProcClusterSkip, api.SkipRequest{Shard: c.Shard, Index: c.Index, Force: c.Force})
	})
}
