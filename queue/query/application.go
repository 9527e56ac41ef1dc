package query

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"quorumta/internal/rpc"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
	"quorumta/queue/state/keys"
)

const callAppEvents rpc.Method[appEventsRequest, appEventsResponse] = "queue.told"

// ErrCursorExpired means that the events after a cursor have expired from the history.
var ErrCursorExpired = errors.New("the events after this cursor have expired from the history")

// appEventsRequest asks a shard for an application's events after a position.
type appEventsRequest struct {
	Shard       uint16                  `json:"shard"`
	Application string                  `json:"application"`
	After       state.ApplicationCursor `json:"after"`
	// FirstDay is the first day to return events for.
	FirstDay uint32 `json:"from,omitempty"`
	Limit    int    `json:"limit"`
}

func (r appEventsRequest) shardID() uint16 { return r.Shard }

// appEventsResponse holds events and the histories of their messages. Each record is encoded by encodeRecord.
type appEventsResponse struct {
	Events    []eventRef                  `json:"events"`
	Histories map[mail.MessageID][][]byte `json:"histories"`
	Next      state.ApplicationCursor     `json:"next"`
	// FirstRetainedDay is the first retained day. CursorExpired is set if events after the requested position have expired.
	FirstRetainedDay uint32 `json:"since"`
	CursorExpired    bool   `json:"forgotten,omitempty"`
}

// eventRef is the position of an event and its index in the message's history.
type eventRef struct {
	state.ApplicationCursor
	ID     mail.MessageID `json:"id"`
	Record uint32         `json:"record"`
}

// ApplicationEvent is an event of a message submitted by an application.
type ApplicationEvent struct {
	Shard uint16
	// ApplicationCursor is the position of the event.
	state.ApplicationCursor
	// History is the message's history, and Record is the index of the event in it.
	History []state.Record
	Record  int
}

// Event returns the history record of the event.
func (t *ApplicationEvent) Event() state.Record { return t.History[t.Record] }

// Application returns the name of the API key that submitted the message, or "".
func (t *ApplicationEvent) Application() string {
	a, _ := t.History[0].Event.(*event.Accepted)
	return a.Application.Name
}

// serveAppEvents returns an application's next events from this node's replica. A lagging replica returns
// fewer events, but never different ones.
func (client *Client) serveAppEvents(ctx context.Context, req appEventsRequest) (appEventsResponse, error) {
	response := appEventsResponse{Next: req.After, Histories: map[mail.MessageID][][]byte{}}
	hasNew := true // clients poll constantly, and usually there is nothing new
	if err := client.o.Replicas.ViewCached(req.Shard, func(r state.Reader) { hasNew = state.MayHaveEventsAfter(r, req.After) }); err != nil || !hasNew {
		return response, err
	}
	limit := min(max(req.Limit, 1), maxListed)
	// The longest history does not count toward the size: a page for each event of a mailing would repeat its history.
	size := 0
	longest := 0
	err := client.o.Replicas.View(req.Shard, func(r state.Reader) {
		response.FirstRetainedDay = state.FirstApplicationEventDay(r)
		response.CursorExpired = state.IsCursorExpired(r, req.After)
		response.Next = state.ApplicationEvents(r, req.Application, req.After, req.FirstDay, func(
			at state.ApplicationCursor, id mail.MessageID, n uint32,
		) bool {
			if _, known := response.Histories[id]; !known {
				records, _ := state.History(r, id)
				rows := make([][]byte, len(records))
				length := 0
				for i, rec := range records {
					rows[i] = encodeRecord(rec)
					length += len(rows[i])
				}
				size += min(length, longest)
				longest = max(length, longest)
				response.Histories[id] = rows
			}
			response.Events = append(response.Events, eventRef{at, id, n})
			return len(response.Events) < limit && size < maxChunkBytes && ctx.Err() == nil
		})
	})
	return response, errors.Join(err, ctx.Err())
}

// LatestApplicationCursors returns the position after the application's last event in each shard. It fails if any
// shard's leader does not respond, because a missing or outdated position would mean replaying old events.
func (client *Client) LatestApplicationCursors(ctx context.Context, application string) (map[uint16]state.ApplicationCursor, error) {
	shards, err := client.shards()
	if err != nil {
		return nil, err
	}
	responses := make([]appEventsResponse, len(shards))
	errs := make([]error, len(shards))
	var wg sync.WaitGroup
	for i, id := range shards {
		wg.Go(func() {
			var stale bool
			responses[i], stale, errs[i] = queryLeader(ctx, client, id, callAppEvents, client.serveAppEvents,
				appEventsRequest{id, application, state.ApplicationCursor{}, math.MaxUint32, 1})
			if stale && errs[i] == nil {
				errs[i] = fmt.Errorf("shard %d: %w", id, ErrIncomplete)
			}
		})
	}
	wg.Wait()
	end := map[uint16]state.ApplicationCursor{}
	for i, id := range shards {
		end[id] = responses[i].Next
	}
	return end, errors.Join(errs...)
}

// ApplicationEvents returns an application's next events and advances the positions in after. Each event is
// returned once, and the events of a message are in order. If since is nonzero, earlier days are skipped.
//
// Unresponsive shards are left for a later call, unless all shards fail. If events after a position have
// expired, it deletes that position and returns ErrCursorExpired, so that the next call continues with the oldest
// retained events.
func (client *Client) ApplicationEvents(
	ctx context.Context, application string, after map[uint16]state.ApplicationCursor, since time.Time, limit int,
) ([]ApplicationEvent, error) {
	shards, err := client.shards()
	if err != nil {
		return nil, err
	}
	var from uint32
	if !since.IsZero() {
		from = keys.DayOf(since)
	}
	responses := make([]appEventsResponse, len(shards))
	errs := make([]error, len(shards))
	var wg sync.WaitGroup
	for i, id := range shards {
		wg.Go(func() {
			responses[i], _, errs[i] = queryLeader(ctx, client, id, callAppEvents,
				client.serveAppEvents, appEventsRequest{id, application, after[id], from, limit})
		})
	}
	wg.Wait()
	if err := dropExpiredPositions(after, shards, responses); err != nil {
		return nil, err
	}
	var all []ApplicationEvent
	failed := 0
	for i, id := range shards {
		if errs[i] != nil {
			failed++
			continue
		}
		events, err := responses[i].events(id, application)
		if err != nil {
			return nil, err
		}
		all = append(all, events...)
	}
	if failed == len(shards) {
		return nil, errors.Join(errs...)
	}
	slices.SortStableFunc(all, func(a, b ApplicationEvent) int { return a.Event().At.Compare(b.Event().At) })
	page := all[:min(len(all), limit)]
	for i, id := range shards {
		if errs[i] == nil && !slices.ContainsFunc(all[len(page):], func(t ApplicationEvent) bool { return t.Shard == id }) {
			after[id] = responses[i].Next
		}
	}
	for _, t := range page {
		if after[t.Shard].Before(t.ApplicationCursor) {
			after[t.Shard] = t.ApplicationCursor
		}
	}
	return page, nil
}

// dropExpiredPositions deletes the positions whose following events have expired, and returns ErrCursorExpired if
// there were any.
func dropExpiredPositions(after map[uint16]state.ApplicationCursor, shards []uint16, responses []appEventsResponse) (err error) {
	for i, id := range shards {
		if _, known := after[id]; known && responses[i].CursorExpired {
			delete(after, id)
			err = fmt.Errorf("%w; the oldest retained event is from %s",
				ErrCursorExpired, state.ApplicationCursor{Day: responses[i].FirstRetainedDay}.Start().Format(time.DateOnly))
		}
	}
	return err
}

// events decodes the response into the application's events, each with its history.
func (r *appEventsResponse) events(shard uint16, application string) ([]ApplicationEvent, error) {
	histories := map[mail.MessageID][]state.Record{}
	for id, rows := range r.Histories {
		for _, row := range rows {
			rec, err := decodeRecord(row)
			if err != nil {
				return nil, fmt.Errorf("cannot read the history of message %s: %w", id, err)
			}
			histories[id] = append(histories[id], rec)
		}
	}
	var list []ApplicationEvent
	for _, e := range r.Events {
		if h := histories[e.ID]; int(e.Record) < len(h) && isSubmittedBy(h, application) { // otherwise expired, or another application's
			list = append(list, ApplicationEvent{Shard: shard, ApplicationCursor: e.ApplicationCursor, History: h, Record: int(e.Record)})
		}
	}
	return list, nil
}

// isSubmittedBy reports whether the history belongs to a message from the application. The check is needed
// because different applications can have the same index number.
func isSubmittedBy(history []state.Record, application string) bool {
	a, ok := history[0].Event.(*event.Accepted)
	return ok && a.IsVisibleTo(application)
}
