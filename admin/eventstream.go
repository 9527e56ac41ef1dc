package admin

import (
	"container/heap"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/internal/errutil"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/query"
	"quorumta/queue/search"
	"quorumta/queue/search/syntax"
	"quorumta/queue/state"
	"quorumta/queue/summary"
)

const (
	// maxClockSkew is the largest clock difference between nodes for which events are still sent in order.
	maxClockSkew = 2 * time.Second
	// readAheadHistories is the number of message histories that are sorted together, whatever the times in their IDs.
	readAheadHistories = 32
	// historyFetchSize is the number of histories that are fetched together by ID.
	historyFetchSize = 256
	// maxIDLead is how far the time in an ID may be ahead of the message's acceptance.
	maxIDLead = time.Hour
)

// eventStream is the state of one event stream in chronological order.
type eventStream struct {
	messages   *messageReader
	request    *api.EventsRequest
	recipients recipientCache
	// selected caches the results of selectsMessage.
	selected   map[mail.MessageID]bool
	send       func(*api.NumberedEvent) error
	pending    recordHeap
	rejections rejectionEvents
	// sent holds the keys of the most recent history records that were sent, so that following does not repeat
	// them.
	sent map[string]bool
	// startedAt is when the stream started, and caughtUpAt when the history had been sent, plus skew.
	startedAt, caughtUpAt time.Time
	pushCount             int
}

// streamChronologically sends the events that match a request's filters in
// chronological order, together with rejections. It then follows new events if requested.
func (s *messageReader) streamChronologically(ctx context.Context, id mail.MessageID, req *api.EventsRequest, send func(*api.NumberedEvent) error) error {
	if req.Follow && req.Until != nil {
		return invalidArgumentf("cannot follow events when an end time (\"until\") is set; omit one of the two")
	}
	if err := normalizeEventFilters(req); err != nil {
		return err
	}
	stream := &eventStream{
		messages: s, request: req, send: send, sent: map[string]bool{}, selected: map[mail.MessageID]bool{}, startedAt: time.Now(),
		recipients: recipientCache{messages: s},
	}
	stream.rejections = s.newRejectionEvents(ctx, req, send)
	if req.Rejections {
		return stream.rejections.streamRejections(ctx, req.Follow)
	}
	// Start following before the history is read, so that no event falls between the two.
	var follow recordFollower
	if req.Follow {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		follow.start(ctx, s.queue)
		defer follow.wait()
		defer cancel()
	}
	if !req.Follow || req.Since != nil {
		if err := stream.sendHistory(ctx, id); err != nil {
			return withConnectCode(err)
		}
	}
	if !req.Follow {
		return nil
	}
	stream.caughtUpAt = time.Now().Add(maxClockSkew)
	for {
		records, err := follow.next(ctx)
		if err != nil {
			return withConnectCode(err)
		}
		if err := stream.rejections.sendNew(ctx); err != nil && ctx.Err() == nil {
			return err
		}
		if ctx.Err() != nil {
			return nil
		}
		for _, r := range records {
			if id != "" && r.ID != id {
				continue
			}
			if err := stream.sendRecord(ctx, r); err != nil {
				return err
			}
		}
	}
}

// sendHistory sends the matching events that are already recorded. If some shards did not respond, it sends
// what it has and returns an error.
func (s *eventStream) sendHistory(ctx context.Context, id mail.MessageID) error {
	read := 0
	missing, err := s.eachHistory(ctx, id, func(history []state.Record) error {
		if read%readAheadHistories == 0 {
			// IDs are in order of time, so no event still to be read is older than this one.
			if err := s.sendBefore(ctx, history[0].ID.Time().Add(-maxClockSkew)); err != nil {
				return err
			}
		}
		read++
		s.push(ctx, history)
		return nil
	})
	if err != nil {
		return err
	}
	if err := s.sendBefore(ctx, time.Time{}); err != nil {
		return err
	}
	if err := s.rejections.sendBefore(ctx, time.Time{}); err != nil {
		return err
	}
	if len(missing) > 0 {
		return errutil.Mark(fmt.Errorf("the event list is incomplete: %s", strings.Join(missing, "; ")), query.ErrIncomplete)
	}
	return nil
}

// eachHistory calls f with the history of the message id or, if that is "", of each message that may have matching
// events, in ID order. It returns the reasons why any may be missing.
func (s *eventStream) eachHistory(ctx context.Context, id mail.MessageID, f func([]state.Record) error) (missing []string, err error) {
	switch {
	case id != "":
		_, history, stale, err := s.messages.queue.Lookup(ctx, id)
		if err != nil {
			return nil, err
		}
		if stale {
			missing = []string{fmt.Sprintf("shard %d has no reachable leader, so the newest events are unknown", id.Shard())}
		}
		return missing, f(history)
	case !selectsMessages(s.request) && s.request.Recipient == "":
		return s.scanHistories(ctx, f)
	}
	ids, missing, err := s.findMessages(ctx)
	if err != nil {
		return nil, err
	}
	for batch := range slices.Chunk(ids, historyFetchSize) {
		histories, err := s.messages.queue.HistoriesOf(ctx, batch)
		if err != nil {
			return nil, err
		}
		for _, history := range histories {
			if len(history) == 0 { // it has expired since the search
				continue
			}
			if err := f(history); err != nil {
				return nil, err
			}
		}
	}
	return missing, nil
}

// scanHistories is eachHistory for a request that names no message, address or application, for which a search would save
// nothing.
func (s *eventStream) scanHistories(ctx context.Context, f func([]state.Record) error) (missing []string, err error) {
	span := query.Span{Since: timeOrZero(s.request.Since)}
	until := s.request.Until
	if until != nil {
		span.Before = query.FirstID(until.Add(maxIDLead))
	}
	scope := callerScope(ctx)
	return s.messages.queue.EachAvailableHistory(ctx, span, func(h *query.History) error {
		accepted := h.Records[0].At
		last := h.Records[len(h.Records)-1].At
		if last.Before(span.Since) || (until != nil && !accepted.Before(until.Time)) || !search.InScope(scope, h.Accepted()) {
			return nil
		}
		return f(h.Records)
	})
}

// push adds the records of one message's history to the pending heap, unless the request excludes it. Each
// record carries its recipients: the recipient cache is smaller than a large backlog and would have to fetch
// each message again.
func (s *eventStream) push(ctx context.Context, history []state.Record) {
	history = s.messages.messageView(ctx, history, nil).History
	if len(history) == 0 || !s.selectsMessage(ctx, history[0]) {
		return
	}
	// Records use the original recipients until an expansion or an edit changes them.
	to := summary.Names(history[:1])
	all := summary.Names(history)
	for i, r := range history {
		if k := r.Event.Kind(); k == event.KindExpanded || k == event.KindEdited {
			to = all
		}
		s.pushCount++
		heap.Push(&s.pending, pendingRecord{r, to, i, s.pushCount})
	}
}

// findMessages returns the IDs of the messages that may have matching events, oldest first, and the reasons
// why any may be missing.
func (s *eventStream) findMessages(ctx context.Context) (ids []mail.MessageID, missing []string, err error) {
	q := filterQuery(s.request)
	q.Scope = callerScope(ctx)
	if s.request.Since != nil {
		q.ChangedSince = s.request.Since.Time
	}
	if s.request.Until != nil {
		q.Terms = append(q.Terms, syntax.Term{Kind: syntax.Accepted, Until: s.request.Until.Time})
	}
	for cursor := ""; ; {
		found, err := s.messages.queue.Search(ctx, q, cursor, maxPageLimit)
		if err != nil {
			return nil, nil, err
		}
		for i := range found.Messages {
			ids = append(ids, found.Messages[i].ID)
		}
		for _, reason := range found.Missing {
			if !slices.Contains(missing, reason) {
				missing = append(missing, reason)
			}
		}
		cursor = found.Cursor
		if cursor == "" || ctx.Err() != nil {
			slices.Reverse(ids)
			return ids, missing, ctx.Err()
		}
	}
}

// sendBefore sends the pending records that are older than end, interleaved with rejections. A zero end sends
// all of them.
func (s *eventStream) sendBefore(ctx context.Context, end time.Time) error {
	for len(s.pending) > 0 && (end.IsZero() || s.pending[0].At.Before(end)) {
		r := heap.Pop(&s.pending).(pendingRecord)
		if since := s.request.Since; (since != nil && r.At.Before(since.Time)) || (s.request.Until != nil && !r.At.Before(s.request.Until.Time)) {
			continue
		}
		if err := s.rejections.sendBefore(ctx, r.At); err != nil {
			return err
		}
		// Remember recent records, so that sendRecord does not repeat them.
		if s.request.Follow && r.At.After(s.startedAt.Add(-maxClockSkew)) {
			s.sent[recordKey(r.Record)] = true
		}
		if err := s.sendEvents(ctx, r); err != nil {
			return err
		}
	}
	return nil
}

// recordKey returns a string that identifies a record, for deduplication.
func recordKey(r state.Record) string {
	return fmt.Sprint(r.ID, r.At.UnixMilli(), r.Event.Kind(), r.Event)
}

// sendRecord sends the events of a new record if the request selects its message, unless they have
// been sent with the history.
func (s *eventStream) sendRecord(ctx context.Context, r state.Record) error {
	if !s.selectsMessage(ctx, r) {
		return nil
	}
	visible, err := s.recipients.lookup(ctx, r)
	if visible == nil || (r.At.Before(s.caughtUpAt) && s.sent[recordKey(visible.Record)]) {
		return err
	}
	return s.sendEvents(ctx, pendingRecord{Record: visible.Record, to: visible.to})
}

// sendEvents sends the events of r that match the recipient filter.
func (s *eventStream) sendEvents(ctx context.Context, r pendingRecord) error {
	for i, e := range visibleEvents(ctx, r.Record, r.to) {
		if s.request.Recipient != "" && !concernsRecipient(&e, r.to, mail.Fold(s.request.Recipient)) {
			continue
		}
		numbered := api.NumberedEvent{Event: e}
		if s.request.Numbered {
			numbered.Number = eventNumber(r.ID, r.index, i)
		}
		if err := s.send(&numbered); err != nil {
			return err
		}
	}
	return nil
}

// pendingRecord is a record waiting to be sent, with the recipients of its message, its index in the history and a
// sequence number that breaks ties.
type pendingRecord struct {
	state.Record
	to              []string
	index, sequence int
}

// recordHeap is a min-heap of records, ordered by time.
type recordHeap []pendingRecord

func (h recordHeap) Len() int { return len(h) }
func (h recordHeap) Less(i, j int) bool {
	if !h[i].At.Equal(h[j].At) {
		return h[i].At.Before(h[j].At)
	}
	return h[i].sequence < h[j].sequence
}
func (h recordHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }

// Push implements heap.Interface.
func (h *recordHeap) Push(r any) { *h = append(*h, r.(pendingRecord)) }

// Pop implements heap.Interface.
func (h *recordHeap) Pop() any {
	last := len(*h) - 1
	r := (*h)[last]
	(*h)[last] = pendingRecord{}
	*h = (*h)[:last]
	return r
}
