package messages

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"text/tabwriter"
	"time"

	"quorumta/cmd/quorumta/console"
	"quorumta/internal/admin/api"
)

// maxExtraRefusals is the maximum number of rejections listed alongside messages.
const maxExtraRefusals = 10

// findRefusals returns the rejections that match the search. If alone is set, it returns up to --limit of
// them. Otherwise it returns a few to accompany the first page of messages, or nil if there are none or the
// request fails, as it does on an older node.
func (c *Search) findRefusals(ctx context.Context, client *api.Client, alone bool) (*api.Refusals, error) {
	q := api.SearchRequest{Query: c.queryText(), Cursor: c.Cursor, Zone: console.Zone(), Limit: min(c.Limit, maxExtraRefusals)}
	if !alone {
		if c.Cursor != "" {
			return nil, nil
		}
		found, err := client.Refusals(ctx, q)
		if err != nil || len(found.Refusals)+len(found.Missing) == 0 {
			return nil, nil
		}
		return found, nil
	}
	for all := []api.Refusal{}; ; {
		q.Limit = min(1000, c.Limit-len(all))
		page, err := client.Refusals(ctx, q)
		if err != nil {
			return nil, err
		}
		all, q.Cursor = append(all, page.Refusals...), page.Cursor
		if page.Refusals = all; page.Cursor == "" || len(all) >= c.Limit {
			return page, nil
		}
	}
}

// printRefusals prints a table of rejections and notes if it is incomplete. Unless alone is set, the table
// goes to standard error, because scripts parse the message table on standard output.
func printRefusals(s console.Streams, found *api.Refusals, alone bool, now time.Time) error {
	out := s.Err
	if alone {
		out = s.Out
	}
	w := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
	if len(found.Refusals) > 0 {
		fmt.Fprintln(w, "REJECTED\tCOUNT\tCLIENT\tFROM\tTO\tRULE\tREPLY")
	}
	for i := range found.Refusals {
		r := &found.Refusals[i]
		fmt.Fprintf(w, "%s\t%d", formatShortTime(r.At.Local(), now), r.Count)
		for _, text := range []string{strings.TrimSpace(r.Client + " " + cmp.Or(r.Login, r.ClientName, r.Helo)), r.From, strings.Join(r.To, ", "), r.Rule, r.Reply} {
			fmt.Fprint(w, "\t", console.OneLine(cmp.Or(text, "-")))
		}
		fmt.Fprintln(w)
	}
	if err := w.Flush(); err != nil {
		return err
	}
	for _, why := range found.Missing {
		fmt.Fprintln(s.Err, "results may be incomplete:", why)
	}
	switch {
	case found.Cursor != "" && alone:
		fmt.Fprintf(s.Err, "more results: repeat the command with --cursor %s\n", found.Cursor)
	case found.Cursor != "":
		fmt.Fprintln(s.Err, "more rejections match; add is:refused to list them")
	case alone && len(found.Refusals) == 0 && found.Since != nil:
		fmt.Fprintf(s.Err, "no matching rejections found; records go back to %s\n", formatShortTime(found.Since.Local(), now))
	case alone && len(found.Refusals) == 0:
		fmt.Fprintln(s.Err, "no matching rejections found")
	}
	return nil
}
