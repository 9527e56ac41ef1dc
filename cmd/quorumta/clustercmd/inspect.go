package clustercmd

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"text/tabwriter"
	"time"

	"quorumta/cmd/quorumta/cli"
	"quorumta/cmd/quorumta/floatingcmd"
	"quorumta/config/store"
	"quorumta/node/backup"
)

type inspectCmd struct {
	File string `arg:"" help:"Backup file, as written by \"cluster backup\", or - for standard input." type:"existingfile"`
	JSON bool   `help:"Print the output as JSON." name:"json"`
}

// Run verifies a backup file and prints a summary of its contents.
func (c *inspectCmd) Run(ctx context.Context, s cli.Streams) error {
	path, release, err := seekableInput(c.File)
	if err != nil {
		return err
	}
	defer release()
	b, err := backup.Open(path)
	if err != nil {
		return withInputName(err, c.File, path)
	}
	defer b.Close()
	all, err := b.Summary(ctx)
	if err != nil {
		return fmt.Errorf("%s: %w", c.File, err)
	}
	routerIDs, err := store.FloatingAddresses(b.Header.Metadata)
	if err != nil {
		return fmt.Errorf("%s: %w", c.File, err)
	}
	if c.JSON {
		return cli.PrintJSON(s.Out, struct {
			*backup.Summary
			FloatingAddresses map[string]int `json:"floating_addresses,omitempty"`
		}{all, routerIDs})
	}
	fmt.Fprintf(s.Out, "backup of cluster %s, created %s, verified\n", all.Cluster, all.CreatedAt.Format(time.RFC3339))
	if b.Header.Keys != "" {
		fmt.Fprintf(s.Out, "needs the encryption keys %s\n", b.Header.Keys)
	}
	floatingcmd.PrintRestoreAdvice(s.Out, routerIDs, "")
	if all.Unencrypted > 0 {
		fmt.Fprintf(s.Out, "%d messages are unencrypted, because they were accepted before encryption was turned on\n", all.Unencrypted)
	}
	fmt.Fprintf(s.Out, "%d queued messages (%d due, %d deferred, %d held, %d in flight), %d completed\n\n",
		all.Queued.Total, all.Queued.Due, all.Queued.Deferred, all.Queued.Held, all.Queued.InFlight, all.Completed)
	w := tabwriter.NewWriter(s.Out, 0, 8, 2, ' ', 0)
	fmt.Fprintln(w, "SHARD\tQUEUED\tCOMPLETED\tBYTES")
	for _, x := range all.Shards {
		fmt.Fprintf(w, "%d\t%d\t%d\t%d\n", x.ID, x.Messages, x.Completed, x.Bytes)
	}
	if len(all.ItemCounts) > 0 {
		fmt.Fprintln(w, "\nOTHER DATA\tCOUNT")
	}
	for _, name := range slices.Sorted(maps.Keys(all.ItemCounts)) {
		fmt.Fprintf(w, "%s\t%d\n", name, all.ItemCounts[name])
	}
	return w.Flush()
}
