package messages

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"time"

	"quorumta/cmd/quorumta/console"
	"quorumta/internal/admin/api"
	"quorumta/internal/mail"
)

// Events prints histories.
type Events struct {
	console.Target
	Follow bool   `help:"Go on with what happens from now on."`
	ID     string `help:"One message's alone." name:"id"`

	Since     string `help:"In the order of time, from then on: 2h, 9:30, wed, 12-16, now." placeholder:"TIME"`
	Until     string `help:"In the order of time, until then." placeholder:"TIME"`
	Recipient string `help:"About mail to the address or domain, in the order of time. With --follow and without --since from now on." placeholder:"ADDRESS"`
	Sender    string `help:"About mail of the address or domain; <> has none." placeholder:"ADDRESS"`

	Deliveries bool `help:"What came of each attempt alone, with who sent the mail: the fields of cPanel's delivery reports." xor:"only"`
	Refused    bool `help:"What was refused alone. In the order of time it is among the events anyway." xor:"only"`

	Format string `help:"As a table with a number for each event, for DuckDB, Spark or a warehouse: parquet, csv or json. Its rows are in no order." enum:",parquet,csv,json" default:""`
}

// narrow says in the request when events happened, and whose they are.
func (c *Events) narrow(q *api.EventsRequest, now time.Time) error {
	q.Recipient, q.Sender = c.Recipient, c.Sender
	var err error
	if q.Since, q.Until, err = console.Between(c.Since, c.Until, now); err != nil {
		return err
	}
	if c.Follow && c.Until != "" {
		return console.UsageError{Text: "--follow has no end: leave out --until"}
	}
	return nil
}

// Run prints one JSON object a line.
func (c *Events) Run(ctx context.Context, s console.Streams) error {
	q := api.EventsRequest{Follow: c.Follow, Refused: c.Refused}
	if c.ID != "" {
		id, err := mail.ParseMessageID(c.ID)
		if err != nil {
			return console.UsageError{Text: fmt.Sprintf("%s: %v", c.ID, err)}
		}
		q.ID = id
	}
	if err := c.narrow(&q, time.Now()); err != nil {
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
	show := c.printer(ctx, client, json.NewEncoder(out))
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
		return nil // the user has seen enough
	}
	return err
}
