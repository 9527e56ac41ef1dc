package admin

import (
	"context"
	"slices"
	"time"
	_ "time/tzdata" // a machine or a container may have no zones

	"quorumta/admin/api"
	"quorumta/mail"
	"quorumta/queue/search/syntax"
)

// parseZone parses a time zone name or a UTC offset.
func parseZone(name string) (*time.Location, error) {
	if t, err := time.Parse("Z07:00", name); err == nil {
		_, offset := t.Zone()
		return time.FixedZone(name, offset), nil
	}
	if location, err := time.LoadLocation(name); err == nil && name != "Local" {
		return location, nil
	}
	return nil, invalidArgumentf("unknown time zone %q; use a name such as Europe/Berlin or an offset such as +01:00", name)
}

// parseSearch validates a search request and parses its query in the client's time zone.
func parseSearch(q *api.SearchRequest) (syntax.Query, error) {
	location, err := parseZone(q.Zone)
	if err != nil {
		return syntax.Query{}, err
	}
	query, err := syntax.ParseLenient(q.Query, time.Now().In(location))
	if err != nil {
		return query, invalidArgumentf("%v", err)
	}
	if q.Limit < 0 || q.Limit > maxPageLimit {
		return query, invalidArgumentf("the limit must be between 1 and %d", maxPageLimit)
	}
	query.Partial = q.Partial && slices.ContainsFunc(query.Terms, syntax.Term.MayBePartial)
	return query, nil
}

// searchMessages returns one page of the queued and completed messages that match a search query.
func (s *messageReader) searchMessages(ctx context.Context, q *api.SearchRequest) (*api.Search, error) {
	query, err := parseSearch(q)
	if err != nil {
		return nil, err
	}
	if query.OnlyRejected() {
		return &api.Search{Messages: []api.Found{}, Interpretation: query.Describe(), OnlyRejected: true, OnlyDiscarded: query.OnlyDiscarded()}, nil
	}
	if q.Partial && !query.Partial {
		return &api.Search{Messages: []api.Found{}}, nil
	}
	if q.Cursor != "" {
		if _, err := mail.ParseMessageID(q.Cursor); err != nil {
			return nil, invalidArgumentf("invalid cursor %q; use the cursor returned with the previous page", q.Cursor)
		}
	}
	if q.Limit == 0 {
		q.Limit = 100
	}
	query.Scope = callerScope(ctx)
	query.WithoutCopies = q.WithoutCopies
	found, err := s.queue.Search(ctx, query, q.Cursor, q.Limit)
	if err != nil {
		return nil, err
	}
	out := &api.Search{
		Messages: make([]api.Found, 0, len(found.Messages)), Cursor: found.Cursor,
		Missing: found.Missing, Since: optionalTime(found.Since), Interpretation: query.Describe(),
	}
	for i := range found.Messages {
		m := &found.Messages[i]
		out.Messages = append(out.Messages, api.Found{
			ID: m.ID, At: api.Time{Time: m.At}, State: m.State, From: m.From, Subject: m.Subject, To: m.To, Recipients: m.Recipients,
			Host: m.Host, Reply: m.Reply, Replied: optionalTime(m.RepliedAt), Next: optionalTime(m.NextAttempt), Tags: m.Tags, Queued: m.Queued, Owner: m.Owner,
			Omitted: toAPIOmitted(m.Omitted), MoreOmitted: m.MoreOmitted,
			Matching: m.Matching, Matched: m.Matched, States: m.States, Reason: m.Reason, Remark: m.Remark, MayBeDuplicate: m.MayBeDuplicate, Doubt: m.Doubt,
			MayBeDelivered: m.MayBeDelivered, Edited: m.Edited, Resent: m.Resent, Dismissed: m.Dismissed,
		})
	}
	return out, nil
}
