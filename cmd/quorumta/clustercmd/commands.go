// Package clustercmd implements the "quorumta cluster" commands: status, membership, configuration,
// certificates, upgrades and backups.
//
// Most commands call a node's admin API. The bootstrap, join, restore, inspect and certificate install
// commands work on local files instead.
package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/cmd/quorumta/floatingcmd"
	"quorumta/cmd/quorumta/rejoincmd"
	"quorumta/internal/errutil"
	"quorumta/mail"
)

// Commands holds the subcommands of "quorumta cluster".
type Commands struct {
	Status    statusCmd    `cmd:"" help:"Show the state of nodes and shards, and any active alerts." example:"quorumta cluster status --nagios"`
	Wait      waitCmd      `cmd:"" help:"Wait until nodes accept mail and their replicas have caught up, such as after a restart." example:"quorumta cluster wait n2 --wait 2m"`
	Digest    digestCmd    `cmd:"" help:"Compare checksums to verify that the replicas of each shard are identical." example:"quorumta cluster digest --deep"`
	Drain     drainCmd     `cmd:"" help:"Shut down a node gracefully, after it has handed its work to other nodes and finished the deliveries in progress." example:"quorumta cluster drain n2"`
	Survive   surviveCmd   `cmd:"" help:"Keep mail flowing from a node that has no quorum. New mail then has only one copy." example:"quorumta cluster survive --for 3d\nquorumta cluster survive --end"`
	Cordon    cordonCmd    `cmd:"" help:"Keep a node from leading shards and delivering mail. It still votes and accepts mail." example:"quorumta cluster cordon n2"`
	Uncordon  uncordonCmd  `cmd:"" help:"Let a cordoned node lead shards and deliver mail again." example:"quorumta cluster uncordon n2"`
	Transfer  transferCmd  `cmd:"" help:"Make another node the leader of a shard (a partition of the queue)." example:"quorumta cluster transfer 2 n3"`
	Token     tokenCmd     `cmd:"" help:"Create a single-use token that lets a new node join the cluster. Add --role to create an access token for the admin port instead." example:"quorumta cluster token --for 4h\nquorumta cluster token --role viewer --name monitoring --for 90d"`
	Join      joinCmd      `cmd:"" help:"Readmit a stopped node that has its certificate but no data. This is one step of \"cluster rejoin\"." example:"quorumta cluster join --config /etc/quorumta/quorumta.yaml"`
	Bootstrap bootstrapCmd `cmd:"" help:"Start a new cluster even though some of its nodes are missing. This command also lets a standalone node start again after losing its data." example:"quorumta cluster bootstrap --without mx3"`
	Remove    removeCmd    `cmd:"" help:"Remove a node from the cluster after moving its replicas to other nodes." example:"quorumta cluster remove n4"`
	Shards    shardsCmd    `cmd:"" help:"Set the number of shards (partitions of the queue) that accept new mail." example:"quorumta cluster shards 5"`
	Replicas  replicasCmd  `cmd:"" help:"Raise the number of replicas of each shard, so that more nodes may fail. This cannot be undone." example:"quorumta cluster replicas 5"`
	Usage     usageCmd     `cmd:"" help:"Show how much of its budget each class of shared state uses, such as suspensions and each application's suppressions."`
	Upgrade   upgradeCmd   `cmd:"" help:"Check or finalize a rolling upgrade."`
	Skip      skipCmd      `cmd:"" help:"Skip a Raft log entry that cannot be applied, and put the affected messages on hold." example:"quorumta cluster skip 2 48113"`
	Access    accessCmd    `cmd:"" help:"List or revoke access to the admin port and the web UI."`
	Profile   profileCmd   `cmd:"" help:"Record a CPU, heap or goroutine profile of a node for go tool pprof." example:"quorumta cluster profile cpu.pprof --for 30s\nquorumta cluster profile heap.pprof --type heap"`

	FloatingAddress floatingcmd.Command `cmd:"" help:"Set up keepalived on this machine, so that its node can hold the cluster's floating address. Run this on each node." example:"quorumta cluster floating-address 10.0.0.10"`

	Rejoin rejoincmd.Command `cmd:"" help:"Rebuild the local node from the other nodes and import its old mail, after a recovery, a snapshot or a damaged disk." example:"quorumta cluster rejoin"`

	DistributionCommands `embed:""`
	BackupCommands       `embed:""`
}

// BackupCommands holds the commands that create, inspect and restore backups.
type BackupCommands struct {
	Backup  backupCmd  `cmd:"" help:"Back up the queue of a running cluster to a file." example:"quorumta cluster backup /root/queue.backup --rate 20MB"`
	Inspect inspectCmd `cmd:"" help:"Verify a backup and summarize its contents. To list its messages, use \"queue list --backup FILE\"." example:"quorumta cluster inspect /root/queue.backup"`
	Restore restoreCmd `cmd:"" help:"Restore a backup into a new cluster. Run this on a node that has not been started yet." example:"quorumta cluster restore /root/queue.backup"`
}

// DistributionCommands holds the commands that manage what the cluster distributes to its nodes: configuration and
// certificates.
type DistributionCommands struct {
	Config      configCmd      `cmd:"" help:"Distribute, compare and roll back the cluster-wide configuration."`
	Certificate certificateCmd `cmd:"" help:"Manage node and administrator certificates and the cluster CA."`
}

type statusCmd struct {
	cli.Target
	Nagios bool `help:"Act as a Nagios plugin: print a summary, and exit with 0 (no alerts), 1 (warning), 2 (critical) or 3 (unknown)."`
}

// Run prints the status of the cluster.
func (c *statusCmd) Run(ctx context.Context, s cli.Streams) error {
	if c.Nagios {
		return c.runNagiosCheck(ctx, s.Out)
	}
	var sites *api.Sites
	request := func(client *api.Client, ctx context.Context) (*api.Status, error) {
		var listing sync.WaitGroup
		defer listing.Wait()
		if !c.JSON {
			listing.Go(func() { sites = listSites(ctx, client) })
		}
		return client.Call(ctx, api.ProcClusterStatus, struct{}{})
	}
	return cli.RunQuery(ctx, &c.Target, s, request, func(status *api.Status) error { return printStatus(s, status, sites) })
}

// printStatus prints the verdict, the nodes, the next hops, the clients' certificate, the shards and the problems. sites
// is nil if it is unknown. printStatus returns an error that wraps api.ErrNoQuorum if no shard has a leader.
func printStatus(s cli.Streams, status *api.Status, sites *api.Sites) error {
	if reason := status.StandDownReason(); reason != "" { // the rest describes a cluster that must not be repaired
		fmt.Fprintln(s.Out, status.Verdict()+".")
		return errutil.Mark(errors.New(mail.Printable(reason)), api.ErrNoQuorum)
	}
	printVerdict(s.Out, status)
	w := tabwriter.NewWriter(s.Out, 0, 8, 2, ' ', 0)
	printNodes(w, status, time.Now())
	printNextHops(w, status, sites)
	printClientCertificates(w, status.Nodes)
	fmt.Fprintln(w, "\nSHARD\tLEADER\tTERM\tCOMMIT\tAPPLIED\tQUEUED\tREPLICAS\tHEARTBEAT")
	for _, sh := range status.Shards {
		leader := sh.Leader
		if leader == "" {
			leader = "none"
		}
		fmt.Fprintf(w, "%d\t%s\t%s\t%s\t%s\n", sh.ID, leader, formatCounts(sh), formatReplicas(sh), formatHeartbeat(sh))
	}
	for _, sh := range status.Shards {
		if sh.StopReason != "" {
			fmt.Fprintf(w, "\nshard %d STOPPED ON THIS NODE: %s\n", sh.ID, sh.StopReason)
		}
	}
	printReplicaTarget(w, status)
	printEncryption(w, status.Encryption)
	printZones(w, status)
	printDifferences(w, status)
	leaderless := leaderlessShards(status.Shards)
	// A node that is waiting to bootstrap or join knows no shards, so none of them is leaderless.
	isWaiting := len(status.Shards) == 0 && status.Control.Leader == ""
	if status.Control.Leader == "" && !isWaiting {
		mailStatus := "mail is still flowing"
		if len(leaderless) > 0 {
			mailStatus = "this does not itself stop mail"
		}
		fmt.Fprintf(w, "\nthe control group (which manages membership) has no leader: %s, but nodes and shards cannot be changed\n", mailStatus)
	}
	if err := w.Flush(); err != nil {
		return err
	}
	printProblems(s.Out, problemsOf(status))
	if len(leaderless) == 0 && !isWaiting {
		return nil
	}
	shards := strings.Trim(fmt.Sprint(leaderless), "[]")
	if len(leaderless) < len(status.Shards) {
		fmt.Fprintf(s.Out, "\nno leader for shards %s: their queued mail is delayed, and the other shards accept new mail\n", shards)
		return nil
	}
	advice := "start the nodes that are down, or see \"Disaster recovery\" in docs/backup.md if they are permanently lost" + surviveAdvice(status)
	if status.Starting {
		advice = "it has just started, so try again, and then start the nodes that are down" + surviveAdvice(status)
	}
	if slices.ContainsFunc(status.Nodes, func(n api.Node) bool { return len(n.StoppedShards) > 0 }) {
		advice = "some replicas have stopped. Start any node that is down, with its old data; if the shards still have no leader, see \"Disaster recovery\" in docs/backup.md"
	}
	if slices.ContainsFunc(status.Nodes, func(n api.Node) bool { return n.Refusal != "" }) {
		advice = "this node refuses members that are too old. Upgrade them"
	}
	return fmt.Errorf("%w: this node sees no leader for any shard, so %s; %s", api.ErrNoQuorum, describeNoQuorum(status), advice)
}

// formatCounts formats a shard's term, commit index, applied index and queue size, with "-" for those that are
// unknown.
func formatCounts(sh api.Shard) string {
	position := "-\t-\t-"
	queued := "-"
	if sh.Term > 0 || sh.Applied > 0 {
		position = fmt.Sprintf("%d\t%d\t%d", sh.Term, sh.Commit, sh.Applied)
	}
	if !sh.QueuedUnknown {
		queued = fmt.Sprint(sh.Queued)
	}
	return position + "\t" + queued
}

// formatHeartbeat formats the shard's heartbeat timeout, or returns "-" if it is unknown.
func formatHeartbeat(sh api.Shard) string {
	if sh.HeartbeatMS == 0 {
		return "-"
	}
	return (time.Duration(sh.HeartbeatMS) * time.Millisecond).String()
}

// printNodes prints the node table, followed by the fault tolerance, the floating addresses, warnings about
// readiness, replicas, witnesses, certificates and configurations, and the state of OAuth tokens.
func printNodes(w io.Writer, status *api.Status, now time.Time) {
	fmt.Fprintln(w, "NODE\tADDRESS\tALIVE\tLEADS SHARDS\tVERSION\tCONFIG\tCERT EXPIRES")
	for _, n := range status.Nodes {
		alive := "yes"
		switch {
		case n.Refusal != "":
			alive = "too old"
		case !n.Alive:
			alive = "no"
		case n.Leaving:
			alive = "leaving"
		case n.Draining:
			alive = "draining"
		case n.LowDisk:
			alive = "disk full"
		case n.SlowDisk:
			alive = "disk slow"
		case n.Cordoned:
			alive = "cordoned"
		}
		leaderOf := strings.Trim(fmt.Sprint(n.LeaderOf), "[]")
		if n.Witness {
			leaderOf = "witness"
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n",
			n.Name, n.Address, alive, leaderOf, n.Version, configLabel(n.LocalStatus), certificateExpiry(n.LocalStatus))
	}
	tolerance, _ := status.FaultTolerance()
	notes := []string{mail.Printable(tolerance) + "."}
	for _, f := range status.FloatingAddresses {
		notes = append(notes, "floating address "+mail.Printable(f.Address)+": "+f.Describe())
	}
	for _, n := range status.Nodes {
		if n.Refusal != "" {
			notes = append(notes, mail.Printable(n.Refusal))
		}
		if n.NotReady.RejectsMail() {
			notes = append(notes, n.Name+": not ready: "+mail.Printable(n.NotReady.Detail))
		}
		if n.FallbackError != "" {
			notes = append(notes, n.Name+": "+mail.Printable(n.FallbackError))
		}
		if n.FallbackMessages > 0 {
			notes = append(notes, describeFallbackMail(n))
		}
		if len(n.StoppedShards) > 0 {
			notes = append(notes, fmt.Sprintf("%s: STOPPED replicas of shards %s, which do not count toward a quorum; run quorumta cluster status on %[1]s for the reason, and keep the other nodes running",
				n.Name, strings.Trim(fmt.Sprint(n.StoppedShards), "[]")))
		}
		if len(n.LaggingMembers) > 0 {
			notes = append(notes, fmt.Sprintf("%s: this witness no longer has the log entries needed by %s; keep the other full nodes running until replication has caught up",
				n.Name, strings.Join(n.LaggingMembers, " and ")))
		}
		for _, warning := range append(certificateWarnings(n.LocalStatus, now), configWarnings(n.LocalStatus, status)...) {
			notes = append(notes, n.Name+": "+warning)
		}
	}
	notes = append(notes, status.RecoveryNotes()...)
	for _, line := range status.DescribeDefects() {
		notes = append(notes, mail.Printable(line))
	}
	if status.Unconfirmed != nil {
		notes = append(notes, describeUnconfirmed(status.Unconfirmed))
	}
	notes = append(notes, tokenLines(status.Nodes, now)...)
	fmt.Fprintln(w, "\n"+strings.Join(notes, "\n"))
}

// tokenLines returns status lines for the nodes' OAuth tokens. Nodes that report the same status share a line.
func tokenLines(nodes []api.Node, now time.Time) (lines []string) {
	by := map[string][]string{}
	for _, n := range nodes {
		for _, t := range n.LocalStatus.Tokens {
			line := mail.Printable(t.Summary(now))
			if by[line] == nil {
				lines = append(lines, line)
			}
			by[line] = append(by[line], n.Name)
		}
	}
	for i, line := range lines {
		lines[i] = strings.Join(by[line], ", ") + ": " + line
	}
	return lines
}

// leaderlessShards returns the IDs of the shards that have no leader.
func leaderlessShards(shards []api.Shard) (ids []uint16) {
	for _, sh := range shards {
		if sh.Leader == "" {
			ids = append(ids, sh.ID)
		}
	}
	return ids
}

// formatReplicas lists a shard's replicas with their applied indexes, marking those that are catching up or
// leaving. If no replica is known, as for a leaderless shard on other nodes, it lists the assigned nodes.
func formatReplicas(sh api.Shard) string {
	var out []string
	if len(sh.Replicas) == 0 {
		for _, node := range sh.AssignedNodes {
			out = append(out, node+"@?")
		}
	}
	for _, r := range sh.Replicas {
		text := fmt.Sprintf("%s@%d", r.Node, r.Applied)
		if !r.Voter {
			text += " (catching up)"
		}
		if !slices.Contains(sh.AssignedNodes, r.Node) {
			text += " (leaving)"
		}
		out = append(out, text)
	}
	if sh.Retiring {
		out = append(out, "retiring")
	}
	return strings.Join(out, " ")
}

type digestCmd struct {
	cli.Target
	Deep bool `help:"Recompute each replica's checksum from all of its data. This is slower than the default, which compares the stored checksums."`
}

// Run prints the checksum of each replica. It fails if replicas differ or a node does not respond.
func (c *digestCmd) Run(ctx context.Context, s cli.Streams) error {
	client, err := c.Dial()
	if err != nil {
		return err
	}
	defer client.Close()
	digest, err := client.Call(ctx, api.ProcClusterDigest, api.DigestRequest{Deep: c.Deep})
	if err != nil {
		return err
	}
	if c.JSON {
		err = cli.PrintJSON(s.Out, digest)
	} else {
		w := tabwriter.NewWriter(s.Out, 0, 8, 2, ' ', 0)
		fmt.Fprintln(w, "SHARD\tNODE\tAPPLIED\tCHAIN\tSHA256")
		for _, sh := range digest.Shards {
			for _, r := range sh.Replicas {
				fmt.Fprintf(w, "%d\t%s\t%d\t%.16s\t%.16s %s\n", sh.ID, r.Node, r.Applied, r.Chain, r.SHA256, r.Error)
			}
		}
		err = w.Flush()
	}
	if err == nil && !digest.Equal() {
		err = errors.New("the replicas of a shard differ, or a node did not respond; check the checksums and errors in the output")
	}
	return err
}

type transferCmd struct {
	cli.Target
	Shard uint16 `arg:"" help:"Shard number, as shown by \"cluster status\"."`
	Node  string `arg:"" help:"Name of the node that should become the leader."`
}

// Run transfers the leadership of a shard to the named node.
func (c *transferCmd) Run(ctx context.Context, s cli.Streams) error {
	return cli.RunChange(ctx, &c.Target, s, fmt.Sprintf("shard %d is led by %s",
		c.Shard, c.Node), func(client *api.Client, ctx context.Context) (api.Result, error) {
		return client.Change(ctx, api.ProcClusterTransfer, api.TransferRequest{Shard: c.Shard, Node: c.Node})
	})
}
