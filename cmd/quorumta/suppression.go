package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/mail"
	"quorumta/queue/search/syntax"
)

// suppressionCommands holds the subcommands of "quorumta suppression".
type suppressionCommands struct {
	List   suppressionListCmd   `cmd:"" help:"List the addresses to which applications cannot send." example:"quorumta suppression list --app billing --since 2h"`
	Remove suppressionRemoveCmd `cmd:"" help:"Let applications send to suppressed addresses again." example:"quorumta suppression remove bob@else.example --app billing"`
}

// suppressionFlags selects suppressions. A suppression must match all of them.
type suppressionFlags struct {
	cli.Target
	Addresses []string `arg:"" optional:"" name:"address" help:"Select the suppressions of these addresses."`
	App       string   `help:"Select the suppressions of this application." aliases:"application" placeholder:"NAME"`
	Domain    string   `help:"Select the addresses in this domain."`
	Since     string   `help:"Select the addresses that were suppressed since this time, such as 2h (two hours ago), 14:03 or 2026-12-03T14:03." placeholder:"TIME"`
	Until     string   `help:"Select the addresses that were suppressed before this time, or up to the end of this day." placeholder:"TIME"`
}

// Validate rejects empty flags, which would select more than intended. kong calls it after parsing.
func (*suppressionFlags) Validate(k *kong.Context) error {
	return cli.RejectEmpty(k, "app", "domain", "since", "until")
}

// parseFilter converts the flags into a filter.
func (c *suppressionFlags) parseFilter() (api.SuppressionFilter, error) {
	since, until, err := cli.ParseTimeRange(c.Since, c.Until, time.Now())
	return api.SuppressionFilter{App: c.App, Addresses: c.Addresses, Domain: c.Domain, Since: since, Until: until}, err
}

type suppressionListCmd struct{ suppressionFlags }

// Run lists the selected suppressions.
func (c *suppressionListCmd) Run(ctx context.Context, s cli.Streams) error {
	filter, err := c.parseFilter()
	if err != nil {
		return err
	}
	list := func(client *api.Client, ctx context.Context) (*api.Suppressions, error) {
		suppressions := &api.Suppressions{Suppressions: []api.AppSuppression{}}
		for {
			page, err := client.Call(ctx, api.ProcSuppressionList, api.SuppressionListRequest{SuppressionFilter: filter, Cursor: suppressions.Cursor})
			if err != nil {
				return nil, err
			}
			suppressions.Suppressions = append(suppressions.Suppressions, page.Suppressions...)
			suppressions.Cursor = page.Cursor
			suppressions.Stale = page.Stale
			if suppressions.Cursor == "" {
				return suppressions, nil
			}
		}
	}
	stale := func(suppressions *api.Suppressions) []uint16 { return suppressions.Stale }
	return cli.RunShardQuery(ctx, &c.Target, s, list, stale, func(suppressions *api.Suppressions) error {
		w := cli.NewTable(s.Out, 0)
		fmt.Fprintln(w, "APPLICATION\tADDRESS\tSINCE\tEXPIRES\tREASON")
		for _, x := range suppressions.Suppressions {
			expires := "never"
			if x.Until != nil {
				expires = x.Until.Format(time.RFC3339)
			}
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", x.App, mail.Printable(x.Address), x.Since.Format(time.RFC3339), expires, mail.Printable(x.Reason))
		}
		return w.Flush()
	})
}

type suppressionRemoveCmd struct {
	suppressionFlags
	All    bool   `help:"Remove every suppression, including those that result from complaints. Required unless you select some."`
	DryRun bool   `help:"Count the suppressions that would be removed, without changing anything."`
	Reason string `help:"Reason for the action, recorded in the audit log." placeholder:"TEXT"`
}

// Run removes the selected suppressions.
func (c *suppressionRemoveCmd) Run(ctx context.Context, s cli.Streams) error {
	filter, err := c.parseFilter()
	if err != nil {
		return err
	}
	if c.Since != "" && c.Until != "" {
		if _, err := syntax.Parse(`since:"`+c.Since+`" until:"`+c.Until+`"`, time.Now()); err != nil {
			return cli.UsageError{Text: "--until: " + err.Error()}
		}
	}
	if filter.Empty() && !c.All {
		return cli.UsageError{Text: "no suppressions selected; give addresses, selection flags such as --app or --since, or --all"}
	}
	client, err := c.Dial()
	if err != nil {
		return err
	}
	defer client.Close()
	cli.PrintSelection(s, "suppressions", describeSuppressionFilter(filter))
	done, err := client.Change(ctx, api.ProcSuppressionRemove, api.SuppressionRemoveRequest{
		SuppressionFilter: filter, All: c.All, DryRun: c.DryRun, By: cli.CurrentUser(), Reason: c.Reason,
	})
	text := fmt.Sprintf("removed %d suppressions", done.Changed)
	switch {
	case err != nil && done.Changed == 0:
		text = ""
	case c.DryRun:
		text = fmt.Sprintf("would remove %d suppressions (dry run); quorumta suppression list takes the same selection flags", done.Changed)
	}
	return cli.PrintResult(s, c.JSON, done, text, err)
}

// describeSuppressionFilter returns how each part of a filter is interpreted.
func describeSuppressionFilter(f api.SuppressionFilter) (filters []string) {
	const layout = "2006-01-02 15:04 MST"
	if len(f.Addresses) > 0 {
		filters = append(filters, "address "+strings.Join(f.Addresses, " or "))
	}
	if f.App != "" {
		filters = append(filters, "application "+f.App)
	}
	if f.Domain != "" {
		filters = append(filters, "domain "+f.Domain)
	}
	if f.Since != nil {
		filters = append(filters, "added since "+f.Since.Format(layout))
	}
	if f.Until != nil {
		filters = append(filters, "added before "+f.Until.Format(layout))
	}
	return filters
}
