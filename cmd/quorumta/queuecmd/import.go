package queuecmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/mailimport"
	"quorumta/cmd/quorumta/cli"
	"quorumta/mail"
)

type importCmd struct {
	cli.Target
	Dirs   []string `arg:"" name:"directory" help:"Data directory, or a copy of one, that no node is using. It may be damaged or out of date, or belong to a witness or to another cluster."`
	DryRun bool     `help:"Only report what would be imported."`
}

// Help implements kong.HelpProvider.
func (c *importCmd) Help() string {
	return "Messages that the cluster has not accepted are added in the state restored, and the others are skipped. " +
		"Dead letters are added for their failed recipients, and put on hold. " +
		"Recipients that any of the directories shows as delivered, failed or removed are dropped, also from mail that is already in that state. " +
		"The directories are only read, and the command can be repeated. It exits with status 1 if a message is incomplete or some data is unreadable."
}

// importOutput is the JSON output of the command.
type importOutput struct {
	DryRun      bool                 `json:"dry_run,omitempty"`
	Directories []*mailimport.Result `json:"directories"`
}

// Run imports the mail in the directories, and in the old data that they contain, and prints the results.
func (c *importCmd) Run(ctx context.Context, s cli.Streams) error {
	dirs, err := c.sources()
	if err != nil {
		return err
	}
	client, err := c.Dial()
	if err != nil {
		return err
	}
	defer client.Close()
	out := importOutput{DryRun: c.DryRun}
	out.Directories, err = Import(ctx, s, dirs, mailimport.Options{Cluster: client, By: cli.CurrentUser(), DryRun: c.DryRun}, c.JSON)
	if err != nil {
		err = fmt.Errorf("the import did not finish: %w; you can safely repeat it. If the cluster has permanently lost quorum, run quorumta recover first", err)
	} else {
		err = incompleteError(out.Directories)
	}
	if c.JSON {
		return errors.Join(err, cli.PrintJSON(s.Out, out))
	}
	if !c.DryRun && slices.ContainsFunc(out.Directories, func(r *mailimport.Result) bool { return len(r.Imported) > 0 }) {
		fmt.Fprintln(s.Err, "the imported mail may already have been delivered; review it with quorumta queue list --state restored, then run quorumta queue release --restored")
	}
	return err
}

// Import waits briefly for the cluster, imports the directories, and prints the results unless quiet is set.
func Import(ctx context.Context, s cli.Streams, dirs []string, o mailimport.Options, quiet bool) ([]*mailimport.Result, error) {
	awaitCluster(ctx, o.Cluster)
	results, err := mailimport.Run(ctx, dirs, o)
	if !quiet {
		for _, r := range results {
			printImportResult(s, r, o.DryRun)
		}
	}
	return results, err
}

// incompleteError returns an error with the next steps if some data was not imported.
func incompleteError(results []*mailimport.Result) (err error) {
	if slices.ContainsFunc(results, func(r *mailimport.Result) bool { return r.InUse }) {
		err = errors.New("a directory could not be imported because a node is running on it; check the path, or stop that node and repeat the import")
	}
	if slices.ContainsFunc(results, func(r *mailimport.Result) bool { return !r.InUse && !r.IsComplete() }) {
		err = errors.Join(err, errors.New("some data could not be imported; keep the directory, and import the other nodes' directories, which may have intact copies"))
	}
	return err
}

// startupWait is how long an import waits for a node that has just been started.
const startupWait = 10 * time.Second

// awaitCluster waits up to startupWait until the node responds and knows a leader for every shard.
func awaitCluster(ctx context.Context, client *api.Client) {
	ctx, cancel := context.WithTimeout(ctx, startupWait)
	defer cancel()
	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()
	for {
		if t, err := client.Call(ctx, api.ProcQueueCount, api.CountRequest{}); err == nil && len(t.Stale) == 0 {
			return
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return // the import reports why
		}
	}
}

// sources returns all directories to import.
func (c *importCmd) sources() (dirs []string, err error) {
	for _, dir := range c.Dirs {
		found, err := mailimport.Sources(dir)
		if err != nil {
			return nil, fmt.Errorf("cannot read the data directory: %w", err)
		}
		if len(found) == 0 {
			return nil, fmt.Errorf("%s is not a data directory and contains no replica that was set aside; give the directory that has the subdirectories log and state", dir)
		}
		dirs = append(dirs, found...)
	}
	return dirs, nil
}

// printImportResult prints the counts for one directory, and each message that needs attention.
func printImportResult(s cli.Streams, r *mailimport.Result, dryRun bool) {
	if r.InUse {
		fmt.Fprintf(s.Out, "NOT READ: %s\n", mail.Printable(r.Problems[0]))
		return
	}
	verb := "imported"
	if dryRun {
		verb = "to import"
	}
	fmt.Fprintf(s.Out, "%s: %d messages %s, %d already accepted by the cluster, %d incomplete\n",
		r.Directory, len(r.Imported), verb, r.Skipped, len(r.Incomplete))
	if n := len(r.Completed); n > 0 {
		fmt.Fprintf(s.Out, "  left out because another directory shows them as delivered, failed or removed: %d\n", n)
	}
	if n := len(r.Updated); n > 0 {
		fmt.Fprintf(s.Out, "  restored messages with newer outcomes %s: %d\n", verb, n)
	}
	if r.Recorded > 0 {
		fmt.Fprintf(s.Out, "  completed messages added to the history, so that no other disk queues them again: %d\n", r.Recorded)
	}
	for _, id := range r.Unfinished {
		fmt.Fprintf(s.Out, "  %s is an unfinished upload, which this directory does not show as accepted\n", id)
	}
	for _, m := range r.Imported {
		if m.Original != "" {
			fmt.Fprintf(s.Out, "  %s has the new ID %s\n", m.Original, m.ID)
		}
		if m.DeadLetter {
			fmt.Fprintf(s.Out, "  %s is a dead letter, and has its failed recipients again; if it has no others, it is also on hold\n", m.ID)
		}
		if m.AllRecipients {
			fmt.Fprintf(s.Out, "  %s has all of its original recipients, including any that had received it\n", m.ID)
		}
	}
	for _, m := range r.Incomplete {
		fmt.Fprintf(s.Out, "  INCOMPLETE %s: %s\n", m.ID, mail.Printable(m.Reason))
	}
	for _, problem := range r.Problems {
		fmt.Fprintf(s.Out, "  UNREADABLE: %s\n", mail.Printable(problem))
	}
}
