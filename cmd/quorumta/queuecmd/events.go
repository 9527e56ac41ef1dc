package queuecmd

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/alecthomas/kong"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/mail"
)

// eventsCmd implements "quorumta events", which prints the history of mail events.
type eventsCmd struct {
	cli.Target
	Follow bool   `help:"Keep running and print new events as they happen."`
	ID     string `help:"Show only the events of the message with this ID." name:"id"`

	Since     string `help:"Show the events that happened since this time, oldest first. Give an age (2h, 3d), a time of day (9:30), a weekday (wed), a date (2026-12-16) or a date and time (2026-12-16T9:30). With --follow, use now to see only new events." placeholder:"TIME"`
	Until     string `help:"Show the events that happened before this time, oldest first. Accepts the same formats as --since." placeholder:"TIME"`
	Recipient string `help:"Show only events for mail to this address or domain, in chronological order. With --follow and no --since, only new events are shown." placeholder:"ADDRESS"`
	Sender    string `help:"Show only events for mail from this address or domain. Use <> for the null sender." placeholder:"ADDRESS"`
	App       string `help:"Show only events for the mail of this application: its name, login:NAME or client:ADDRESS." aliases:"application" placeholder:"NAME"`

	Deliveries bool `help:"Show only the outcome of each delivery attempt. Without --format, the output has the same fields as a cPanel delivery report." xor:"only"`
	Refused    bool `help:"Show only rejected mail. By default, rejections appear (among the other events) only if you use --since, --until, --recipient, --sender or --app." xor:"only"`

	Format string `help:"Export the selected events as a table for tools such as DuckDB or Spark, in this format: parquet, csv or json. Rows are unsorted; each has a unique event number." enum:",parquet,csv,json" default:""`
}

// Validate rejects an empty filter, which would show the events of all mail.
func (*eventsCmd) Validate(k *kong.Context) error {
	return cli.RejectEmpty(k, "id", "recipient", "sender", "app")
}

// setFilters copies the time range, sender, recipient and application flags into q.
func (c *eventsCmd) setFilters(q *api.EventsRequest, now time.Time) error {
	q.Recipient = c.Recipient
	q.Sender = c.Sender
	q.Application = c.App
	var err error
	q.Since, q.Until, err = cli.ParseTimeRange(c.Since, c.Until, now)
	if err != nil {
		return err
	}
	if c.Follow && c.Until != "" {
		return cli.UsageError{Text: "--follow cannot be combined with --until"}
	}
	return nil
}

// Run prints the matching events, one JSON object per line, or exports them as a table if --format is set.
func (c *eventsCmd) Run(ctx context.Context, s cli.Streams) error {
	q := api.EventsRequest{Follow: c.Follow, Rejections: c.Refused}
	if c.ID != "" {
		id, err := mail.ParseMessageID(c.ID)
		if err != nil {
			return cli.UsageError{Text: fmt.Sprintf("%s: %v", c.ID, err)}
		}
		q.ID = id
	}
	if err := c.setFilters(&q, time.Now()); err != nil {
		return err
	}
	client, err := c.Dial()
	if err != nil {
		return err
	}
	defer client.Close()
	if c.Format != "" {
		return c.export(ctx, s, client, q)
	}
	out := bufio.NewWriterSize(s.Out, 64<<10)
	show := c.newPrinter(ctx, client, json.NewEncoder(out))
	err = client.Events(ctx, q, func(e *api.Event) error {
		if err := show(e); err != nil {
			return err
		}
		if c.Follow {
			return out.Flush()
		}
		return nil
	})
	if e := out.Flush(); err == nil {
		err = e
	}
	if c.Follow && ctx.Err() != nil {
		return nil // an interrupt is the normal way to end --follow
	}
	return err
}
