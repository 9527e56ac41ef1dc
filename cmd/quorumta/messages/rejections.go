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

// maxExtraRejections is the maximum number of rejections listed alongside messages.
const maxExtraRejections = 10

// findRejections returns the rejections that match the search. If onlyRejections is set, it returns up to --limit of
// them. Otherwise it returns a few to accompany the first page of messages, or nil if there are none or the
// request fails, as it does on an older node.
func (c *Search) findRejections(ctx context.Context, client *api.Client, onlyRejections bool) (*api.Rejections, error) {
	q := api.SearchRequest{Query: c.queryText(), Cursor: c.Cursor, Zone: console.Zone(), Limit: min(c.Limit, maxExtraRejections)}
	if !onlyRejections {
		if c.Cursor != "" {
			return nil, nil
		}
		found, err := client.Rejections(ctx, q)
		if err != nil || len(found.Rejections)+len(found.Missing) == 0 {
			return nil, nil
		}
		return found, nil
	}
	for all := []api.Rejection{}; ; {
		q.Limit = min(1000, c.Limit-len(all))
		page, err := client.Rejections(ctx, q)
		if err != nil {
			return nil, err
		}
		all, q.Cursor = append(all, page.Rejections...), page.Cursor
		if page.Rejections = all; page.Cursor == "" || len(all) >= c.Limit {
			return page, nil
		}
	}
}

// printRejections prints a table of rejections and notes if it is incomplete. Unless onlyRejections is set, the table
// goes to standard error, because scripts parse the message table on standard output.
func printRejections(s console.Streams, found *api.Rejections, onlyRejections bool, now time.Time) error {
	out := s.Err
	if onlyRejections {
		out = s.Out
	}
	w := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
	if len(found.Rejections) > 0 {
		fmt.Fprintln(w, "REJECTED\tCOUNT\tCLIENT\tFROM\tTO\tRULE\tREPLY")
	}
	for i := range found.Rejections {
		r := &found.Rejections[i]
		fmt.Fprintf(w, "%s\t%d", formatShortTime(r.At.Local(), now), r.Count)
		for _, text := range []string{strings.TrimSpace(r.Client + " " + cmp.Or(r.Login, r.ClientName, r.Helo)), r.From, strings.Join(r.To, ", "), r.Rule, r.Reply} {
			fmt.Fprint(w, "\t", console.OneLine(cmp.Or(text, "-")))
		}
		fmt.Fprintln(w)
	}
	if err := w.Flush(); err != nil {
		return err
	}
	for _, reason := range found.Missing {
		fmt.Fprintln(s.Err, "results may be incomplete:", reason)
	}
	switch {
	case found.Cursor != "" && onlyRejections:
		fmt.Fprintf(s.Err, "more results: repeat the command with --cursor %s\n", found.Cursor)
	case found.Cursor != "":
		fmt.Fprintln(s.Err, "more rejections match; add is:refused to list them")
	case onlyRejections && len(found.Rejections) == 0 && found.Since != nil:
		fmt.Fprintf(s.Err, "no matching rejections found; records go back to %s\n", formatShortTime(found.Since.Local(), now))
	case onlyRejections && len(found.Rejections) == 0:
		fmt.Fprintln(s.Err, "no matching rejections found")
	}
	return nil
}
