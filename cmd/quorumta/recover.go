package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"quorumta/cmd/quorumta/cli"
	"quorumta/config"
	"quorumta/internal/keepalived"
	"quorumta/internal/version"
	"quorumta/node/recovery"
)

// recoverCmd implements "quorumta recover", which turns a surviving node into a new single-node cluster.
type recoverCmd struct {
	Config            string `help:"Configuration file of the surviving node. The node must be stopped." type:"existingfile" default:"/etc/quorumta/quorumta.yaml"`
	Sure              bool   `help:"Confirm that the other nodes are permanently lost, or that most nodes were rolled back and all are stopped. Mail that only they stored is missing until they rejoin. The command refuses while the old cluster answers with a quorum. Without this flag, the command only reports what this node has stored." name:"i-know-what-may-be-lost"`
	Deliver           bool   `help:"Resume delivery immediately. Mail that the lost nodes delivered just before they failed may be sent twice. By default, delivery is paused until you run \"queue release --restored\"."`
	SkipUnreadable    bool   `help:"Let a shard start empty if its data is too damaged to be recovered. When the node starts, it imports the messages that are still readable."`
	IgnoreMissingKeys bool   `help:"Recover even if this node lacks encryption keys that its data needs. The node accepts no mail until you add them or run \"encryption abandon-key\"."`
	Ensure            bool   `help:"Succeed without a change if this node has already been recovered and is still the only member of its cluster."`
	JSON              bool   `help:"Print the output as JSON." name:"json"`
}

// Run performs the recovery and prints what may have been lost. Without the confirmation flag, it only reports
// what the node has stored.
func (c *recoverCmd) Run(ctx context.Context, s cli.Streams) error {
	f, err := config.Load(c.Config, "")
	if err != nil {
		return err
	}
	if !c.Sure {
		if err := c.printStoredShards(s, f); err != nil {
			return err
		}
		return cli.UsageError{Text: "nothing was changed. Recovery can lose or duplicate mail, because this node's data may be out of date. " +
			"Restore quorum by restarting the other nodes if you can. If they are permanently lost, add --i-know-what-may-be-lost. " +
			`You also need that flag if most nodes were rolled back: follow "VM snapshots and file-level backups" in docs/backup.md`}
	}
	var r *recovery.Recovered
	if c.Ensure {
		r, err = recovery.EarlierRecovery(f)
	}
	repeated := r != nil
	if err == nil && !repeated {
		r, err = recovery.Recover(ctx, f, recovery.Options{
			Version: version.String(), Deliver: c.Deliver, SkipUnreadable: c.SkipUnreadable, IgnoreMissingKeys: c.IgnoreMissingKeys,
			Progress: func(line string) { fmt.Fprintln(s.Err, line) },
		})
	}
	switch {
	case err != nil:
		return err
	case c.JSON:
		return cli.PrintJSON(s.Out, struct {
			*recovery.Recovered
			cli.ChangeResult
		}{r, cli.ResultIfChanged(!repeated)})
	case repeated:
		_, err = fmt.Fprintln(s.Out, cli.UnchangedPrefix, r.Node, "has already been recovered as cluster", r.Cluster)
		return err
	}
	return c.printRecovered(s, f, r)
}

// printStoredShards prints the state of each shard on the surviving node without changing anything.
func (c *recoverCmd) printStoredShards(s cli.Streams, f *config.File) error {
	r, err := recovery.Inspect(f)
	if err != nil {
		return err
	}
	if c.JSON {
		return cli.PrintJSON(s.Out, r)
	}
	for _, sh := range r.Shards {
		printShard(s, sh)
		if sh.Truncation != "" {
			fmt.Fprintf(s.Out, "  MISSING data: %s\n", sh.Truncation)
		}
	}
	if len(r.Keys) > 0 {
		fmt.Fprintf(s.Out, "the data needs the encryption keys %v\n", r.Keys)
	}
	if len(r.AbsentShards) == 0 {
		return nil
	}
	_, err = fmt.Fprintf(s.Out, "this node has no replica of shards %v\n", r.AbsentShards)
	return err
}

// printShard prints a shard's message count and the position at which its log ends.
func printShard(s cli.Streams, sh recovery.Shard) {
	fmt.Fprintf(s.Out, "shard %d: %d queued messages, log ends at entry %d of term %d, last event %s\n",
		sh.ID, sh.Messages, sh.Index, sh.Term, sh.LastTimestamp.UTC().Format(time.RFC3339))
	if sh.Condition != "" {
		fmt.Fprintf(s.Out, "  the node had stopped using this replica because it is %s\n", sh.Condition)
	}
}

// maxShownInDoubt is the maximum number of in-doubt message IDs printed for each shard.
const maxShownInDoubt = 20

// printRecovered prints the result of a recovery, including possible data loss, and the next steps.
func (c *recoverCmd) printRecovered(s cli.Streams, f *config.File, r *recovery.Recovered) error {
	w := s.Out
	fmt.Fprintf(w, "%s is now the only member of cluster %s; it was a member of %s\n", r.Node, r.Cluster, r.OldCluster)
	fmt.Fprintln(w, "each message has only one copy until three nodes are members")
	fmt.Fprintf(w, "the old data is in %s; keep it until the restored mail has been delivered\n", r.OldDataDir)
	for _, sh := range r.Shards {
		printShard(s, sh)
		if sh.Unconfirmed > 0 {
			fmt.Fprintf(w, "  %d log entries were kept although they may not have been committed\n", sh.Unconfirmed)
		}
		if sh.Truncation != "" {
			fmt.Fprintf(w, "  MISSING data: %s\n", sh.Truncation)
		}
		if n := len(sh.InDoubt); n > 0 {
			fmt.Fprintf(w, "  %d messages were being delivered and may already have arrived: %s\n", n, strings.Join(sh.InDoubt[:min(n, maxShownInDoubt)], " "))
		}
	}
	fmt.Fprintln(w, "any mail or deliveries that the other nodes recorded after these entries are missing until those nodes rejoin")
	if slices.ContainsFunc(r.Shards, func(sh recovery.Shard) bool { return sh.Unreadable }) {
		fmt.Fprintln(w, "MISSING: unreadable shards start empty; the node imports their readable mail when it starts, and logs the result")
	}
	if len(r.AbsentShards) > 0 {
		fmt.Fprintf(w, "MISSING: this node had no replica of shards %v\n", r.AbsentShards)
	}
	if f.Cluster.AcknowledgesAcrossZones() {
		fmt.Fprintln(w, "cluster.acknowledge is zones, but new mail is acknowledged in this zone alone until another zone has a copy of each shard")
	}
	r.Credentials.Print(w)
	return c.printNextSteps(w, f, r)
}

// printNextSteps prints the rest of the recovery procedure.
func (c *recoverCmd) printNextSteps(w io.Writer, f *config.File, r *recovery.Recovered) error {
	steps := []string{fmt.Sprintf("start this node: systemctl start quorumta, or without the package quorumta serve --config %s", f.Path())}
	if len(r.LostMembers) > 0 {
		steps = append(steps, fmt.Sprintf("run quorumta cluster rejoin on each other node (%s), which stands down until then if it can reach this one;\n"+
			"     replace a lost machine with quorumta cluster token and quorumta init --join HOST:PORT%s",
			strings.Join(r.LostMembers, ", "), keepalived.InstalledJoinSuffix()))
	}
	if !c.Deliver || len(r.LostMembers) > 0 {
		steps = append(steps, "release the restored mail: quorumta queue release --restored")
	}
	var text strings.Builder
	text.WriteString("next:\n")
	for i, step := range steps {
		text.WriteString(fmt.Sprintf("  %d. %s\n", i+1, step))
	}
	_, err := io.WriteString(w, text.String())
	return err
}
