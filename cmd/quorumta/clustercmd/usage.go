package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"text/tabwriter"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/mail"
)

type usageCmd struct {
	cli.Target
}

// Help implements kong.HelpProvider.
func (*usageCmd) Help() string {
	return "With api.suppress, an application that has no webhook also has one entry in the class webhooks. It records how far the application's events have been read for automatic suppression."
}

// Run prints the usage of the budgets for shared state.
func (c *usageCmd) Run(ctx context.Context, s cli.Streams) error {
	request := cli.Request(api.ProcClusterUsage, struct{}{})
	return cli.RunQuery(ctx, &c.Target, s, request, func(u *api.Usage) error { return printUsage(s, u) })
}

// printUsage prints one row for each budget, and warns if the figures need care.
func printUsage(s cli.Streams, u *api.Usage) error {
	w := tabwriter.NewWriter(s.Out, 0, 8, 2, ' ', 0)
	fmt.Fprintln(w, "CLASS\tAPPLICATION\tENTRIES\tBYTES\tLIMIT PER SHARD\tFULLEST SHARD")
	for _, b := range u.Budgets {
		fmt.Fprintf(w, "%s\t%s\t%d\t%d\t%d\t%d%%\n", b.Class, cmp.Or(mail.Printable(b.Application), "-"), b.Entries, b.Bytes,
			b.ShardLimitBytes, 100*b.FullestShardBytes/max(b.ShardLimitBytes, 1))
	}
	err := w.Flush()
	if !u.Complete {
		fmt.Fprintln(s.Err, "the figures may be too low, because this node has not heard from every shard since it started")
	}
	return err
}
