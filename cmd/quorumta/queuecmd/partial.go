package queuecmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/mail"
	"quorumta/queue/search/syntax"
)

// showPartial lists the messages and rejections that match only parts of names, given the exact matches. It writes to
// standard error, so that no pipeline acts on them, and writes nothing for a script that has found its mail.
func (c *searchCmd) showPartial(ctx context.Context, client *api.Client, s cli.Streams, exact *api.Search, rejections *api.Rejections) error {
	rejections = cmp.Or(rejections, &api.Rejections{})
	// Binary is nil if standard output is a terminal.
	onTerminal := s.Binary == nil
	if !onTerminal && (c.Cursor != "" || len(exact.Messages)+len(rejections.All()) > 0) {
		return nil
	}
	if err := printPartial(s.Err, c.findPartial(ctx, client, exact), time.Now()); err != nil {
		return err
	}
	limit := c.Limit
	if !exact.OnlyRejected {
		limit = min(limit, maxExtraRejections)
	}
	found := c.findPartialRejections(ctx, client, rejections, limit)
	if len(found.All()) == 0 {
		return nil
	}
	kind := "rejections"
	if len(found.Discards) > 0 {
		kind = "records"
	}
	fmt.Fprintf(s.Err, "these %s match part of a name:\n", kind)
	err := printRejections(s, &api.Rejections{Rejections: found.Rejections, Discards: found.Discards}, new(api.Search), time.Now())
	if found.Cursor != "" || found.MoreDiscards {
		fmt.Fprintln(s.Err, "more", kind, "may match; search for the whole address or domain")
	}
	return err
}

// mayBePartial reports whether a term of the search can be a part of a name.
func (c *searchCmd) mayBePartial() bool {
	q, _ := syntax.ParseLenient(c.queryText(), time.Now()) // the node has accepted it
	return slices.ContainsFunc(q.Terms, syntax.Term.MayBePartial)
}

// findPartial returns the further messages that match parts of names, or nil if there is nothing to report. They
// follow the last page of exact matches.
func (c *searchCmd) findPartial(ctx context.Context, client *api.Client, exact *api.Search) *api.Search {
	if exact.Cursor != "" || exact.OnlyRejected || !c.mayBePartial() {
		return nil
	}
	found, err := client.Call(ctx, api.ProcMessageSearch, api.SearchRequest{
		Query: c.queryText(), Zone: cli.LocalTimeZone(), Limit: min(1000, c.Limit), Partial: true,
	})
	switch {
	case err != nil:
		return &api.Search{Messages: []api.Found{}, Missing: []string{err.Error()}}
	case len(found.Messages)+len(found.Missing) == 0 && found.Cursor == "":
		return nil
	}
	return found
}

// findPartialRejections returns about limit further rejections that match parts of names. It returns none if the exact
// matches fill several pages, or if the request fails.
func (c *searchCmd) findPartialRejections(ctx context.Context, client *api.Client, exact *api.Rejections, limit int) api.Rejections {
	if c.Cursor != "" || exact.Cursor != "" || exact.MoreDiscards || !c.mayBePartial() {
		return api.Rejections{}
	}
	found, err := client.Call(ctx, api.ProcRejectionSearch, api.SearchRequest{
		Query: c.queryText(), Zone: cli.LocalTimeZone(), Limit: min(1000, limit+len(exact.All())), Partial: true,
	})
	if err != nil {
		return api.Rejections{}
	}
	listed := exact.All()
	isListed := func(r api.Rejection) bool {
		return slices.ContainsFunc(listed, func(x api.Rejection) bool {
			return x.RejectedClient == r.RejectedClient && x.From == r.From && slices.Equal(x.To, r.To) && x.Reply == r.Reply
		})
	}
	found.Rejections = slices.DeleteFunc(found.Rejections, isListed)
	found.Discards = slices.DeleteFunc(found.Discards, isListed)
	return *found
}

// printPartial prints the result of findPartial.
func printPartial(w io.Writer, found *api.Search, now time.Time) (err error) {
	if found == nil {
		return nil
	}
	if len(found.Messages) > 0 {
		fmt.Fprintln(w, "these messages match part of a name; queue commands need the whole address or domain:")
		err = printFound(w, found.Messages, now)
	}
	for _, reason := range found.Missing {
		fmt.Fprintln(w, "the search for parts of names is incomplete:", reason)
	}
	if found.Cursor != "" {
		reached := mail.MessageID(found.Cursor).Time().Add(time.Second).Local()
		fmt.Fprintf(w, "older mail was not searched for parts of names; to do that, add until:%s\n", reached.Format(time.RFC3339))
	}
	return err
}
