package queuecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/mail"
)

// maxExtraRejections is the maximum number of rejections listed alongside messages.
const maxExtraRejections = 10

// findRejections returns the rejections and discards that match the search. If onlyRejections is set, it returns up to --limit of
// them. Otherwise it returns a few to accompany the first page of messages, or nil if there are none or the
// request fails.
func (c *searchCmd) findRejections(ctx context.Context, client *api.Client, onlyRejections bool) (*api.Rejections, error) {
	q := api.SearchRequest{Query: c.queryText(), Cursor: c.Cursor, Zone: cli.LocalTimeZone(), Limit: min(c.Limit, maxExtraRejections)}
	if !onlyRejections {
		if c.Cursor != "" {
			return nil, nil
		}
		found, err := client.Call(ctx, api.ProcRejectionSearch, q)
		if err != nil || len(found.All())+len(found.Missing)+found.Unlisted == 0 {
			return nil, nil
		}
		return found, nil
	}
	for all := (&api.Rejections{Rejections: []api.Rejection{}}); ; {
		q.Limit = min(1000, c.Limit-len(all.All()))
		page, err := client.Call(ctx, api.ProcRejectionSearch, q)
		if err != nil {
			return nil, err
		}
		page.Rejections = append(all.Rejections, page.Rejections...)
		page.Discards = append(all.Discards, page.Discards...)
		page.Unlisted = max(page.Unlisted, all.Unlisted) // pages can count the same flood
		all = page
		q.Cursor = page.Cursor
		if page.Cursor == "" || len(all.All()) >= c.Limit {
			return all, nil
		}
	}
}

// printRejections prints tables of discards and rejections, and notes if they are incomplete. Unless the search asks only
// for these, they go to standard error, because scripts parse the message table on standard output.
func printRejections(s cli.Streams, found *api.Rejections, search *api.Search, now time.Time) error {
	out := s.Err
	if search.OnlyRejected {
		out = s.Out
	}
	err := errors.Join(
		printRejectionTable(out, "DISCARDED\tCOUNT\tCLIENT\tFROM\tTO\tRULE\tQUEUED FOR OTHERS AS", found.Discards, now),
		printRejectionTable(out, "REJECTED\tCOUNT\tCLIENT\tFROM\tTO\tRULE\tREPLY", found.Rejections, now))
	if err != nil {
		return err
	}
	for _, reason := range found.Missing {
		fmt.Fprintln(s.Err, "results may be incomplete:", reason)
	}
	if note := found.SamplingNote(); note != "" {
		fmt.Fprintln(s.Err, "results may be incomplete:", note)
	}
	if found.MoreDiscards && !search.OnlyRejected {
		fmt.Fprintln(s.Err, "more discarded mail matches; add is:discarded to list it")
	}
	kind := "rejections"
	if search.OnlyDiscarded {
		kind = "discarded mail"
	}
	isEmpty := search.OnlyRejected && len(found.All()) == 0
	switch {
	case found.Cursor != "" && search.OnlyRejected:
		fmt.Fprintf(s.Err, "more results: repeat the command with --cursor %s\n", found.Cursor)
	case found.Cursor != "":
		fmt.Fprintln(s.Err, "more rejections match; add is:refused to list them")
	case isEmpty && found.Since != nil:
		fmt.Fprintf(s.Err, "no matching %s found; records go back to %s\n", kind, formatShortTime(found.Since.Local(), now))
	case isEmpty:
		fmt.Fprintf(s.Err, "no matching %s found\n", kind)
	}
	return nil
}

// printRejectionTable prints rejections or discards under a heading, or nothing if there are none.
func printRejectionTable(out io.Writer, heading string, list []api.Rejection, now time.Time) error {
	if len(list) == 0 {
		return nil
	}
	w := cli.NewTable(out, 0)
	fmt.Fprintln(w, heading)
	for i := range list {
		r := &list[i]
		to := strings.Join(r.To, ", ")
		if len(r.Rewritten) > 0 {
			to += " (changed to " + strings.Join(r.Rewritten, ", ") + ")"
		}
		fmt.Fprintf(w, "%s\t%d", formatShortTime(r.At.Local(), now), r.Count)
		for _, text := range []string{
			strings.TrimSpace(r.Client + " " + cmp.Or(r.Login, r.ClientName, r.Helo)), r.From, to, r.Rule, cmp.Or(r.Reply, r.QueueID),
		} {
			fmt.Fprint(w, "\t", mail.Printable(cmp.Or(text, "-")))
		}
		fmt.Fprintln(w)
	}
	return w.Flush()
}
