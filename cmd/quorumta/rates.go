package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/mail"
)

// rateCommands holds the subcommands of "quorumta rate", which manage inbound rate limit counters.
type rateCommands struct {
	List  rateListCmd  `cmd:"" help:"List the highest rate limit counters across the cluster." example:"quorumta rate list accounts --limit 10"`
	Show  rateShowCmd  `cmd:"" help:"Show all rate limit counters for one user, address or network." example:"quorumta rate show ann@corp.example"`
	Reset rateResetCmd `cmd:"" help:"Reset the rate limit counters for one user, address or network." example:"quorumta rate reset 192.0.2.1"`
}

type rateListCmd struct {
	cli.Target
	Rate  string `arg:"" optional:"" help:"Name of a rate limit. Default: all rate limits."`
	Limit int    `help:"Maximum number of counters to list, up to 1000." default:"100"`
}

// Run prints the highest rate limit counters.
func (c *rateListCmd) Run(ctx context.Context, s cli.Streams) error {
	return printRates(ctx, s, c.Target, api.RatesRequest{Rate: c.Rate, Limit: c.Limit})
}

type rateShowCmd struct {
	cli.Target
	Key string `arg:"" help:"User name, email address, IP address or network, as shown by \"rate list\"."`
}

// Run prints all rate limit counters for one key.
func (c *rateShowCmd) Run(ctx context.Context, s cli.Streams) error {
	return printRates(ctx, s, c.Target, api.RatesRequest{Key: c.Key})
}

// printRates fetches the rate limit counters that match q and prints them as a table or as JSON.
func printRates(ctx context.Context, s cli.Streams, t cli.Target, q api.RatesRequest) error {
	client, err := t.Dial()
	if err != nil {
		return err
	}
	defer client.Close()
	rates, err := client.Call(ctx, api.ProcRateList, q)
	if err != nil {
		return err
	}
	if t.JSON {
		return cli.PrintJSON(s.Out, rates)
	}
	w := cli.NewTable(s.Out, 0)
	for _, x := range rates.Counts {
		fmt.Fprintf(w, "%s\t%s\t%s\n", mail.Printable(x.Rate), mail.Printable(x.Key), describeRate(x))
	}
	if rates.Unresponsive != "" {
		fmt.Fprintln(s.Err, "counts may be too low because some nodes did not respond:", mail.Printable(rates.Unresponsive))
	}
	return w.Flush()
}

// describeRate formats a rate limit counter as text, such as "3 of 100 messages in 1h0m0s".
func describeRate(x api.RateCount) string {
	until := x.Until.UTC().Format(time.RFC3339)
	if x.First != nil {
		return "first seen " + x.First.UTC().Format(time.RFC3339) + ", expires " + until
	}
	text := strconv.FormatInt(x.Used, 10)
	unit := strings.ReplaceAll(x.Unit, "_", " ")
	if x.Limit != nil {
		text += " of " + strconv.FormatInt(*x.Limit, 10)
	}
	return fmt.Sprintf("%s %s in %v", text, unit, time.Duration(x.PerSeconds)*time.Second)
}

type rateResetCmd struct {
	cli.Target
	Key  string `arg:"" help:"User name, email address, IP address or network, as shown by \"rate list\"."`
	Rate string `help:"Reset only the counter of this rate limit. Default: all rate limits."`
}

// Run resets the rate limit counters for one key.
func (c *rateResetCmd) Run(ctx context.Context, s cli.Streams) error {
	client, err := c.Dial()
	if err != nil {
		return err
	}
	defer client.Close()
	done, err := client.Change(ctx, api.ProcRateReset, api.RateResetRequest{Rate: c.Rate, Key: c.Key, By: cli.CurrentUser()})
	if err == nil && done.Matched == 0 {
		err = fmt.Errorf("no rate limit counters exist for %s; run quorumta rate list to see the current keys", mail.Printable(c.Key))
	}
	text := ""
	if done.Changed > 0 {
		text = fmt.Sprintf("%s: counters reset (%d)", mail.Printable(c.Key), done.Changed)
	}
	return cli.PrintResult(s, c.JSON, done, text, err)
}

// Validate rejects an empty --rate, which would reset all rate limits.
func (*rateResetCmd) Validate(k *kong.Context) error { return cli.RejectEmpty(k, "rate") }
