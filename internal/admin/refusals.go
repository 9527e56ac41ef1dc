package admin

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"time"

	"quorumta/internal/admin/api"
	"quorumta/internal/admin/rejectlog"
	"quorumta/queue/search/words"
)

func (s *Server) searchRefusals(ctx context.Context, q *api.SearchRequest) (*api.Refusals, error) {
	what, err := parseSearch(q)
	if err != nil {
		return nil, err
	}
	var before time.Time
	if q.Cursor != "" {
		n, err := strconv.ParseInt(q.Cursor, 10, 64)
		if err != nil || n <= 0 {
			return nil, invalid("invalid cursor %q; use the cursor returned with the previous page of rejections", q.Cursor)
		}
		before = time.UnixMicro(n)
	}
	out := &api.Refusals{Refusals: []api.Refusal{}}
	if s.records.Refusals == nil {
		return out, nil
	}
	found := s.records.Refusals.Find(ctx, what, before, cmp.Or(q.Limit, 100))
	for i := range found.Refusals {
		out.Refusals = append(out.Refusals, refusalOf(&found.Refusals[i]))
	}
	if out.Missing, out.Since = found.Missing, maybe(found.Since); found.More {
		out.Cursor = strconv.FormatInt(found.Refusals[len(found.Refusals)-1].At.UnixMicro(), 10)
	}
	return out, nil
}

func refusalOf(r *rejectlog.Refusal) api.Refusal {
	return api.Refusal{
		At: api.Time{Time: r.At}, Node: r.Node, Count: r.Count, Since: maybe(r.Since), Stage: r.Stage, From: r.From, To: r.To, Rule: r.Rule, Reply: r.Reply,
		RefusedClient: api.RefusedClient{Client: r.Client, ClientName: r.Name, Helo: r.Helo, Login: r.Login, Application: r.App, Listener: r.Listener},
	}
}

// refusalEvents tells refusals as events. Its zero value tells none.
type refusalEvents struct {
	reader *rejectlog.Reader
	send   func(*api.Event) error
	// asked is when the nodes were last asked for new ones.
	asked time.Time
}

// refusalsEvery is how often who follows gets new refusals.
const refusalsEvery = time.Second

// refusalEvents begins with those that a request for events asks for.
func (s *Server) refusalEvents(ask *api.EventsRequest, send func(*api.Event) error) refusalEvents {
	if s.records.Refusals == nil || ask.ID != "" {
		return refusalEvents{}
	}
	q := addressed(ask)
	when := words.Term{Kind: words.Accepted, From: timeOf(ask.Since), Until: timeOf(ask.Until)}
	if ask.Follow && ask.Since == nil {
		when.From = time.Now()
	}
	q.Terms = append(q.Terms, when)
	return refusalEvents{reader: s.records.Refusals.Read(q), send: send, asked: time.Now()}
}

// until tells those before a time; zero: all.
func (r *refusalEvents) until(ctx context.Context, end time.Time) error {
	if r.reader == nil {
		return nil
	}
	return r.reader.Until(ctx, end, func(one *rejectlog.Refusal) error {
		e := api.Event{Event: "refused", At: api.Time{Time: one.At}, Node: one.Node, Refusal: new(refusalOf(one))}
		if len(one.To) == 1 {
			e.Recipient = one.To[0]
		}
		return r.send(&e)
	})
}

// news tells those that have come since the last time, if that was a while ago.
func (r *refusalEvents) news(ctx context.Context) error {
	if r.reader == nil || time.Since(r.asked) < refusalsEvery {
		return nil
	}
	r.reader.Again()
	r.asked = time.Now()
	return r.until(ctx, time.Time{})
}

// alone answers a request for refusals and nothing else.
func (r *refusalEvents) alone(ctx context.Context, follow bool) error {
	if r.reader == nil {
		return invalid("rejected mail has no message ID, so an ID cannot be combined with a request for rejections")
	}
	err := r.until(ctx, time.Time{})
	for follow && err == nil {
		select {
		case <-time.After(refusalsEvery):
			err = r.news(ctx)
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	if follow && ctx.Err() != nil {
		return nil
	}
	for _, node := range slices.Sorted(maps.Keys(r.reader.Missing)) {
		err = errors.Join(err, refused("missing: %v", r.reader.Missing[node]))
	}
	return err
}
