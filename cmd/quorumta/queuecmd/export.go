package queuecmd

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
)

// progressInterval is the interval between progress messages during an export.
const progressInterval = 5 * time.Second

// export writes the selected events as a table in --format. If it fails partway, a Parquet file
// has no footer and cannot be opened.
func (c *eventsCmd) export(ctx context.Context, s cli.Streams, client *api.Client, q api.EventsRequest) error {
	switch {
	case c.Follow:
		return cli.UsageError{Text: "--format cannot be combined with --follow; to keep a copy up to date, see \"Export the history\" in docs/operations.md"}
	case c.Format == "parquet" && s.Binary == nil:
		return cli.UsageError{Text: "cannot write Parquet data to a terminal; redirect the output, for example with > events.parquet"}
	}
	// A rejection has no ID and is no delivery.
	withRejections := c.Refused || (c.ID == "" && !c.Deliveries)
	if now := time.Now(); q.Until == nil || q.Until.After(now) {
		q.Until = &api.Time{Time: now}
	}
	if c.Format == "parquet" {
		s.Out = s.Binary
	}
	out := bufio.NewWriterSize(s.Out, 256<<10)
	table := newEventWriter(c.Format, out)
	rows := 0
	lastReport := time.Now()
	write := func(e *api.NumberedEvent) error {
		rows++
		if rows%1000 == 0 && time.Since(lastReport) >= progressInterval {
			lastReport = time.Now()
			fmt.Fprintln(s.Err, rows, "events exported so far")
		}
		return table.Write(e)
	}
	if c.Deliveries {
		write = newDeliveryConverter(ctx, client).onlyDeliveries(write)
	}
	if !c.Refused {
		if err := forEachSelectedEvent(ctx, client, q, write); err != nil {
			return err
		}
	}
	// Rejections come only from the nodes that respond. If some do not, the table is still closed properly and
	// the error is returned.
	var incompleteErr error
	if withRejections {
		q.Rejections = true
		incompleteErr = client.Events(ctx, q, func(e *api.Event) error { return write(&api.NumberedEvent{Event: *e}) })
	}
	return errors.Join(table.Close(), out.Flush(), incompleteErr)
}

// forEachSelectedEvent calls f for each event that q selects, except rejections. If q has only a time range, it reads
// pages, which spares the node the sorting.
func forEachSelectedEvent(ctx context.Context, client *api.Client, q api.EventsRequest, f func(*api.NumberedEvent) error) error {
	if q == (api.EventsRequest{Since: q.Since, Until: q.Until}) {
		return forEachEvent(ctx, client, api.EventPageRequest{Since: q.Since, Until: q.Until}, f)
	}
	return client.NumberedEvents(ctx, q, f)
}

// forEachEvent fetches all pages of events for q and calls f for each event. It fails if a page is incomplete.
func forEachEvent(ctx context.Context, client *api.Client, q api.EventPageRequest, f func(*api.NumberedEvent) error) error {
	for {
		page, err := client.Call(ctx, api.ProcEventPage, q)
		if err != nil {
			return err
		}
		if len(page.Missing) > 0 {
			return fmt.Errorf("the export is incomplete because %w (%s)", api.ErrNoQuorum, strings.Join(page.Missing, "; "))
		}
		for i := range page.Events {
			if err := f(&page.Events[i]); err != nil {
				return err
			}
		}
		q.Cursor = page.Cursor
		q.Since = nil
		if !page.More {
			return nil
		}
	}
}
