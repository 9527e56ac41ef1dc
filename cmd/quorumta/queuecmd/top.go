package queuecmd

import (
	"context"
	"fmt"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/mail"
)

// topCmd implements "quorumta top", which ranks senders or destinations.
type topCmd struct {
	cli.Target
	By    string `help:"Group by sender (envelope address), application (also app; the name from an entry, a rule or an API key, or else the login or client), login (authenticated user), client (IP address), api-key (only mail from the HTTP API), domain (of the recipient) or host (next hop)." enum:"sender,application,app,login,client,api-key,domain,host" default:"sender"`
	Last  string `help:"Period to report on: the last hour, day or week." enum:"hour,day,week" default:"hour"`
	Order string `help:"Rank the rows by this column: recipients, messages, bytes, delivered, refused, deferred, failed, bounces, complaints or time (delivery time)." enum:"recipients,messages,bytes,delivered,refused,deferred,failed,bounces,complaints,time" default:"recipients"`
	Limit int    `help:"Maximum number of rows." default:"20"`
}

// Help implements kong.HelpProvider.
func (*topCmd) Help() string {
	return `Recipients are counted as in "quorumta report", but at the time of their outcome. Bounces and other mail with the null sender are listed under <>. The median delivery time is a range, such as 1-3m; JSON gives its upper end.`
}

// Run prints one row of statistics for each of the top senders or destinations.
func (c *topCmd) Run(ctx context.Context, s cli.Streams) error {
	client, err := c.Dial()
	if err != nil {
		return err
	}
	defer client.Close()
	c.By = expandApp(c.By)
	top, err := client.Call(ctx, api.ProcTopList, api.TopRequest{GroupBy: c.By, Period: c.Last, Order: c.Order, Limit: c.Limit})
	if err != nil {
		return err
	}
	if c.JSON {
		return cli.PrintJSON(s.Out, top)
	}
	if len(top.Down) > 0 {
		defer fmt.Fprintln(s.Err, "the counts may be too low, because these nodes are down:", strings.Join(top.Down, ", "))
	}
	if len(top.Rows) == 0 {
		fmt.Fprintf(s.Err, "no mail was recorded for any %s since %s\n", c.By, formatShortTime(top.Since.Local(), time.Now()))
		return nil
	}
	w := cli.NewTable(s.Out, 0)
	fmt.Fprintln(w, strings.ToUpper(c.By)+"\tMESSAGES\tRECIPIENTS\tBYTES\tREFUSED\tDELIVERED\tDEFERRED\tFAILED\tBOUNCES\tCOMPLAINTS\tMEDIAN TIME")
	for _, r := range top.Rows {
		fmt.Fprintf(w, "%s\t%d\t%d\t%d\t%d\t%d\t%d\t%d\t%d\t%d\t%s\n",
			mail.Printable(r.Name), r.Messages, r.Recipients, r.Bytes, r.Rejected, r.Delivered,
			r.Deferred, r.Failed, r.Bounces, r.Complaints, formatLatencyClass(r.MedianMS))
	}
	if top.Partial {
		defer fmt.Fprintln(s.Err, "there were too many distinct names to track them all, so small counts may be too low")
	}
	return w.Flush()
}

// expandApp returns the full form of a value of --by.
func expandApp(by string) string {
	if by == "app" {
		return "application"
	}
	return by
}

// formatLatencyClass formats the range of latencies whose upper bound is ms, rounded outward. The lower bound is half
// of ms.
func formatLatencyClass(ms int64) string {
	between := func(unitMS int64, unit string) string {
		return fmt.Sprintf("%d-%d%s", ms/2/unitMS, (ms+unitMS-1)/unitMS, unit)
	}
	const second, minute, hour = 1000, 60_000, 3_600_000
	switch {
	case ms <= 0:
		return "-"
	case ms <= 10:
		return "0-10ms"
	case ms < 2*second:
		return between(1, "ms")
	case ms < 2*minute:
		return between(second, "s")
	case ms < 2*hour:
		return between(minute, "m")
	case ms < api.SlowestClassMS:
		return between(hour, "h")
	}
	return fmt.Sprintf(">%dh", ms/2/hour)
}
