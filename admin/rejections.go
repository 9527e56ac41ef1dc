package admin

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/rejectlog"
	"quorumta/queue/search/syntax"
)

// searchRejections returns one page of the rejections and discards that match a search query, from all nodes, newest first.
func (s *messageReader) searchRejections(ctx context.Context, q *api.SearchRequest) (*api.Rejections, error) {
	query, err := parseSearch(q)
	if err != nil {
		return nil, err
	}
	var before time.Time
	if q.Cursor != "" {
		n, err := strconv.ParseInt(q.Cursor, 10, 64)
		if err != nil || n <= 0 {
			return nil, invalidArgumentf("invalid cursor %q; use the cursor returned with the previous page of rejections", q.Cursor)
		}
		before = time.UnixMicro(n)
	}
	out := &api.Rejections{Rejections: []api.Rejection{}}
	query.Scope = callerScope(ctx)
	limit := cmp.Or(q.Limit, 100)
	// Each kind has its own limit, so that many rejections cannot hide a discard.
	var discards rejectlog.SearchResult
	var searches sync.WaitGroup
	if before.IsZero() || query.OnlyDiscarded() {
		searches.Go(func() { discards = s.discards.Find(ctx, query, before, limit) })
	}
	paged := s.rejections.Find(ctx, query, before, limit)
	searches.Wait()
	for i := range paged.Rejections {
		out.Rejections = append(out.Rejections, toAPIRejection(&paged.Rejections[i]))
	}
	for i := range discards.Rejections {
		out.Discards = append(out.Discards, toAPIRejection(&discards.Rejections[i]))
	}
	out.MoreDiscards = discards.More
	out.Unlisted = paged.Unlisted
	out.Missing = slices.Concat(paged.Missing, discards.Missing)
	if query.OnlyDiscarded() {
		paged = discards
	}
	out.Since = optionalTime(paged.Since)
	if paged.More {
		out.Cursor = strconv.FormatInt(paged.Rejections[len(paged.Rejections)-1].At.UnixMicro(), 10)
	}
	return out, nil
}

// toAPIRejection converts a rejection record to its API form.
func toAPIRejection(r *rejectlog.Rejection) api.Rejection {
	// A search returns the records before its cursor, so adding 1 makes it start with this one.
	return api.Rejection{
		Cursor: strconv.FormatInt(r.At.UnixMicro()+1, 10),
		At:     api.Time{Time: r.At}, Node: r.Node, Count: r.Count, Since: optionalTime(r.Since),
		Stage: r.Stage, From: r.From, To: r.To, Rule: r.Rule, Reply: r.Reply,
		Discarded: r.Discarded, Rewritten: r.Rewritten, MessageID: r.HeaderID, QueueID: r.QueueID,
		Client: r.Client, ClientName: r.ClientName, Helo: r.Helo, Login: r.Login, Application: r.App, Owner: r.Owner().String(), Listener: r.Listener,
	}
}

// rejectionEvents sends rejections as events. Its zero value sends none.
type rejectionEvents struct {
	reader *rejectlog.Reader
	send   func(*api.NumberedEvent) error
	// lastPoll is when the nodes were last polled for new rejections.
	lastPoll time.Time
}

// rejectionPollInterval is how often a following stream polls for new rejections.
const rejectionPollInterval = time.Second

// newRejectionEvents returns a source of the rejections that match an events request. It is empty if the request
// names a message ID or is numbered.
func (s *messageReader) newRejectionEvents(ctx context.Context, req *api.EventsRequest, send func(*api.NumberedEvent) error) rejectionEvents {
	if req.ID != "" || req.Numbered {
		return rejectionEvents{}
	}
	q := filterQuery(req)
	q.Scope = callerScope(ctx)
	period := syntax.Term{Kind: syntax.Accepted, From: timeOrZero(req.Since), Until: timeOrZero(req.Until)}
	if req.Follow && req.Since == nil {
		period.From = time.Now()
	}
	q.Terms = append(q.Terms, period)
	return rejectionEvents{reader: s.rejections.NewReader(q), send: send, lastPoll: time.Now()}
}

// sendBefore sends the unsent rejections that are older than end. A zero end sends all of them.
func (r *rejectionEvents) sendBefore(ctx context.Context, end time.Time) error {
	if r.reader == nil {
		return nil
	}
	return r.reader.ReadUntil(ctx, end, func(rejection *rejectlog.Rejection) error {
		e := api.Event{Event: "refused", At: api.Time{Time: rejection.At}, Node: rejection.Node, Rejection: new(toAPIRejection(rejection))}
		if len(rejection.To) == 1 {
			e.Recipient = rejection.To[0]
		}
		return r.send(&api.NumberedEvent{Event: e})
	})
}

// sendNew polls the nodes and sends their new rejections, unless the last poll was less than
// rejectionPollInterval ago.
func (r *rejectionEvents) sendNew(ctx context.Context) error {
	if r.reader == nil || time.Since(r.lastPoll) < rejectionPollInterval {
		return nil
	}
	r.reader.Refresh()
	r.lastPoll = time.Now()
	return r.sendBefore(ctx, time.Time{})
}

// streamRejections streams rejections, without other events. Unless follow is set, it returns an error at the end if a
// node did not respond.
func (r *rejectionEvents) streamRejections(ctx context.Context, follow bool) error {
	if r.reader == nil {
		return invalidArgumentf("cannot list rejections by message ID, because rejected mail has no ID; omit the ID")
	}
	err := r.sendBefore(ctx, time.Time{})
	for follow && err == nil {
		select {
		case <-time.After(rejectionPollInterval):
			err = r.sendNew(ctx)
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	if follow && ctx.Err() != nil {
		return nil
	}
	for _, node := range slices.Sorted(maps.Keys(r.reader.Missing)) {
		err = errors.Join(err, failedPreconditionf("the list is incomplete: %v", r.reader.Missing[node]))
	}
	return err
}

// RecordFailedLogin adds a failed web UI login to the rejection log, where failed SMTP logins are too. name is
// the unverified user name.
func (s *Auditor) RecordFailedLogin(client, name, reason string) {
	s.rejections.Add(rejectlog.Rejection{
		Stage: "auth", Client: client, Login: name, Listener: "web", Reply: "web UI: " + reason,
	})
}

// RecordRefusedKey adds an API request that failed authentication to the rejection log. application may be "".
func (s *Auditor) RecordRefusedKey(client netip.Addr, application, reason string) {
	s.rejections.AddFailure(rejectlog.Rejection{
		Stage: "auth", Client: client.String(), App: application, Listener: "api", Reply: "API key refused: " + reason,
	})
}
