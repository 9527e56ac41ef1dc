package sendapi

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorumta/admin"
	"quorumta/admin/api"
	"quorumta/internal/timeutil"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/query"
	"quorumta/queue/search"
	"quorumta/queue/state"
	"quorumta/queue/summary"
)

const (
	maxPageSize     = 1000
	defaultPageSize = 100
	maxPollWait     = 60 * time.Second
	// eventPollInterval is how often a long poll checks for new events.
	eventPollInterval = 250 * time.Millisecond
	// cursorNow is the cursor that skips all existing events.
	cursorNow = "now"
)

// positions holds a reader's position in the log of each shard.
type positions map[uint16]state.ApplicationCursor

// String encodes the positions as a cursor, such as "1.20443.18274.0,2.20443.91.3".
func (p positions) String() string {
	var list []string
	for _, shard := range slices.Sorted(maps.Keys(p)) {
		at := p[shard]
		list = append(list, fmt.Sprintf("%d.%d.%d.%d", shard, at.Day, at.Index, at.N))
	}
	return strings.Join(list, ",")
}

// parseCursor is the inverse of positions.String.
func parseCursor(cursor string) (positions, error) {
	p := positions{}
	if cursor == "" {
		return p, nil
	}
	for part := range strings.SplitSeq(cursor, ",") {
		var shard uint16
		var at state.ApplicationCursor
		if n, err := fmt.Sscanf(part, "%d.%d.%d.%d", &shard, &at.Day, &at.Index, &at.N); n != 4 || err != nil {
			return nil, invalidArgumentf("cursor: invalid value; use the cursor from a previous response")
		}
		p[shard] = at
	}
	return p, nil
}

// pageLimit validates a requested page size, and returns the default for 0.
func pageLimit(limit int) (int, error) {
	if limit < 0 || limit > maxPageSize {
		return 0, invalidArgumentf("limit: must be between 1 and %d", maxPageSize)
	}
	return cmp.Or(limit, defaultPageSize), nil
}

// listEvents handles MessageEvents: it returns the events after a cursor, optionally waiting for some.
func (s *Server) listEvents(ctx context.Context, q *Follow) (*Events, error) {
	limit, err := pageLimit(q.Limit)
	if err != nil {
		return nil, err
	}
	wait := time.Duration(q.WaitSeconds) * time.Second
	if wait < 0 || wait > maxPollWait {
		return nil, invalidArgumentf("wait_seconds: must be between 0 and %d", int(maxPollWait.Seconds()))
	}
	application := callerOf(ctx).application
	if q.Cursor == cursorNow {
		at, err := s.o.Queue.LatestApplicationCursors(ctx, application)
		return &Events{Events: []Event{}, Cursor: positions(at).String()}, err
	}
	at, err := parseCursor(q.Cursor)
	if err != nil {
		return nil, err
	}
	for until := time.Now().Add(wait); ; {
		appEvents, err := s.o.Queue.ApplicationEvents(ctx, application, at, time.Time{}, limit)
		if err != nil {
			return nil, err
		}
		// The key may have been revoked during the wait.
		if err := callerOf(ctx).checkKey(); err != nil {
			return nil, err
		}
		events := toEventList(appEvents)
		if len(events) == 0 && len(appEvents) > 0 { // they were all about blind copies
			continue
		}
		if len(events) > 0 || !time.Now().Before(until) || !s.waitToPoll(ctx) {
			return &Events{Events: events, Cursor: at.String(), Stale: s.isStale()}, nil
		}
	}
}

// isStale reports whether a response that covers all shards may be out of date.
func (s *Server) isStale() bool { return len(s.o.Queue.LeaderlessShards()) > 0 }

// waitToPoll sleeps for eventPollInterval. It returns false if the request is canceled or the server closes.
func (s *Server) waitToPoll(ctx context.Context) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.lifetime, cancel)()
	return timeutil.Sleep(ctx, eventPollInterval)
}

// toEventList converts history records to API events.
func toEventList(appEvents []query.ApplicationEvent) []Event {
	out := []Event{}
	histories := map[mail.MessageID]*visibleHistory{}
	for i := range appEvents {
		id := appEvents[i].Event().ID
		t := newAppEvent(&appEvents[i], histories[id])
		histories[id] = t.visible
		out = append(out, t.apiEvents()...)
	}
	return out
}

// recordEvents returns the API events for the record r. id is the base of their event IDs, or "" if the
// record's position is unknown. to lists the message's recipients.
func recordEvents(id string, r state.Record, history []state.Record, to []string) []Event {
	var tags map[string]string
	var original mail.MessageID
	if a, ok := history[0].Event.(*event.Accepted); ok {
		tags = admin.MessageTags(a)
		original = a.Resent.OriginalID
	}
	var out []Event
	for k, e := range admin.ToAPIEvents(r, to) {
		apiEvent := Event{EventID: id, Tags: tags, ResentOf: original, Event: e}
		if k > 0 && id != "" {
			apiEvent.EventID += "." + strconv.Itoa(k)
		}
		out = append(out, apiEvent)
	}
	return out
}

// showMessage handles MessageShow: it returns one of the caller's messages and its history.
func (s *Server) showMessage(ctx context.Context, q *Show) (*Shown, error) {
	id, err := mail.ParseMessageID(string(q.ID))
	if err != nil {
		return nil, invalidArgumentf("id: %q: %v", q.ID, err)
	}
	queued, history, stale, err := s.o.Queue.Lookup(ctx, id)
	if err != nil {
		return nil, err
	}
	view := search.NewView(history, queued, true)
	queued = view.Message
	history = view.History
	if len(history) == 0 || !isSentBy(history, callerOf(ctx).application) {
		return nil, queue.NotFoundError(id, stale)
	}
	response := &Shown{History: []Event{}, Recipients: admin.RecipientStates(history, queued, s.now()), Stale: stale}
	to := summary.Names(history)
	for _, r := range history {
		response.History = append(response.History, recordEvents("", r, history, to)...)
	}
	if queued != nil {
		response.Message = admin.ToAPIMessage(queued, s.now())
	} else {
		response.Message = completedMessage(response.History, response.Recipients)
	}
	return response, nil
}

// isSentBy reports whether the history belongs to a message that the application submitted, or that a
// rule assigned to it.
func isSentBy(history []state.Record, application string) bool {
	a, ok := history[0].Event.(*event.Accepted)
	return ok && a.IsVisibleTo(application)
}

// completedMessage reconstructs a completed message from its history and the states of its recipients.
func completedMessage(history []Event, recipients []api.RecipientState) api.Message {
	first := history[0]
	m := api.Message{ID: first.ID, At: first.At, State: "ended", Recipients: []api.Recipient{}}
	if b := first.Acceptance; b != nil {
		m.From = b.From
		m.Size = b.Size
		m.HeaderID = b.HeaderID
		m.Subject = b.Subject
		m.Client = b.Client
		m.Cause = b.Cause
	}
	for _, e := range history {
		m.Attempts = max(m.Attempts, e.Attempt)
	}
	for _, r := range recipients {
		m.Recipients = append(m.Recipients, api.Recipient{
			Address: r.Address, State: string(r.State), Host: r.Host, Reply: r.Reply, Remark: r.Remark, Error: r.Error,
		})
	}
	return m
}

// searchMessages handles MessageSearch: it searches the caller's messages.
func (s *Server) searchMessages(ctx context.Context, q *Search) (*api.Search, error) {
	limit, err := pageLimit(q.Limit)
	if err != nil {
		return nil, err
	}
	return s.o.Search(ctx, callerOf(ctx).application, api.SearchRequest{Query: q.Query, Cursor: q.Cursor, Limit: limit})
}
