package admin

import (
	"container/heap"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"quorumta/internal/admin/api"
	"quorumta/internal/system/panics"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/search/words"
	"quorumta/queue/state"
)

const (
	// skew is the largest clock difference between nodes for which events are still sent in order.
	skew = 2 * time.Second
	// readAhead is the number of message histories that are read concurrently.
	readAhead = 32
)

// chronicle is the state of one event stream in chronological order.
type chronicle struct {
	server     *Server
	request    *api.EventsRequest
	recipients recipientCache
	// senders caches envelope senders if the request filters by sender.
	senders map[mail.MessageID]mail.Address
	send    func(*api.Event) error
	pending recordHeap
	refused refusalEvents
	// sent holds the keys of the most recent history records that were sent, so that following does not repeat
	// them.
	sent map[string]bool
	// began is when the stream started, and caughtUp when the history had been sent, plus skew.
	began, caughtUp time.Time
	pushed          int
}

// streamChronologically sends the events that match a request's time, recipient or sender filter in
// chronological order, together with rejections. It then follows new events if requested.
func (s *Server) streamChronologically(ctx context.Context, id mail.MessageID, req *api.EventsRequest, send func(*api.Event) error) error {
	if req.Follow && req.Until != nil {
		return invalid("cannot follow events when an end time (\"until\") is set; omit one of the two")
	}
	c := &chronicle{
		server: s, request: req, send: send, sent: map[string]bool{}, senders: map[mail.MessageID]mail.Address{}, began: time.Now(),
		recipients: recipientCache{queue: s.queue, known: map[mail.MessageID][]string{}},
	}
	if c.refused = s.newRefusalEvents(req, send); req.Refused {
		return c.refused.streamRejections(ctx, req.Follow)
	}
	var follow follower
	if req.Follow {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		follow.start(ctx, s)
		defer follow.wait()
		defer cancel()
	}
	if !req.Follow || req.Since != nil {
		if err := c.sendHistory(ctx, id); err != nil {
			return withCode(err)
		}
	}
	if !req.Follow {
		return nil
	}
	c.caughtUp = time.Now().Add(skew)
	for {
		records, err := follow.next(ctx)
		if err != nil {
			return withCode(err)
		}
		if err := c.refused.sendNew(ctx); err != nil && ctx.Err() == nil {
			return err
		}
		if ctx.Err() != nil {
			return nil
		}
		for _, r := range records {
			if (id != "" && r.ID != id) || r.At.Before(c.caughtUp) && c.sent[recordKey(r)] {
				continue
			}
			if err := c.sendRecord(ctx, r); err != nil {
				return err
			}
		}
	}
}

// sendHistory sends the matching events that are already recorded. If some shards did not respond, it sends
// what it has and returns an error.
func (c *chronicle) sendHistory(ctx context.Context, id mail.MessageID) error {
	ids, missing := []mail.MessageID{id}, []string(nil)
	if id == "" {
		var err error
		if ids, missing, err = c.findMessages(ctx); err != nil {
			return err
		}
	}
	for some := range slices.Chunk(ids, readAhead) {
		histories, errs := make([][]state.Record, len(some)), make([]error, len(some))
		var wg panics.Group
		for i, id := range some {
			wg.Go(func() { _, histories[i], errs[i] = c.server.queue.Show(ctx, id) })
		}
		wg.Wait()
		if err := errors.Join(errs...); err != nil {
			return err
		}
		// IDs are in order of time, so no event still to be read is older than the first ID of this batch.
		if err := c.sendBefore(ctx, some[0].Time().Add(-skew)); err != nil {
			return err
		}
		for _, history := range histories {
			c.push(ctx, history)
		}
	}
	if err := c.sendBefore(ctx, time.Time{}); err != nil {
		return err
	}
	if err := c.refused.sendBefore(ctx, time.Time{}); err != nil {
		return err
	}
	if len(missing) > 0 {
		return fmt.Errorf("the event list is incomplete: %s", strings.Join(missing, "; "))
	}
	return nil
}

// push adds the records of one message's history to the pending heap, unless the sender does not match. Each
// record carries its recipients: the recipient cache is smaller than a large backlog and would have to fetch
// each message again.
func (c *chronicle) push(ctx context.Context, history []state.Record) {
	if len(history) == 0 || c.request.Sender != "" && !c.matchesSender(ctx, history[0]) {
		return
	}
	to, all := historyRecipients(history[:1]), historyRecipients(history)
	for _, r := range history {
		if k := r.Event.Kind(); k == event.KindExpanded || k == event.KindEdited {
			to = all
		}
		c.pushed++
		heap.Push(&c.pending, pendingRecord{r, to, c.pushed})
	}
}

// findMessages returns the IDs of the messages that may have matching events, oldest first, and the reasons
// why any may be missing.
func (c *chronicle) findMessages(ctx context.Context) (ids []mail.MessageID, missing []string, err error) {
	q := addressQuery(c.request)
	if c.request.Since != nil {
		q.Touched = c.request.Since.Time
	}
	if c.request.Until != nil {
		q.Terms = append(q.Terms, words.Term{Kind: words.Accepted, Until: c.request.Until.Time})
	}
	for cursor := ""; ; {
		found, err := c.server.queue.Search(ctx, q, cursor, maxLimit)
		if err != nil {
			return nil, nil, err
		}
		for i := range found.Messages {
			ids = append(ids, found.Messages[i].ID)
		}
		for _, why := range found.Missing {
			if !slices.Contains(missing, why) {
				missing = append(missing, why)
			}
		}
		if cursor = found.Cursor; cursor == "" || ctx.Err() != nil {
			slices.Reverse(ids)
			return ids, missing, ctx.Err()
		}
	}
}

// addressQuery builds a search query for the sender and recipient in an events request.
func addressQuery(req *api.EventsRequest) (q words.Query) {
	for kind, text := range map[words.Kind]string{words.To: req.Recipient, words.From: req.Sender} {
		if text != "" {
			q.Terms = append(q.Terms, words.Term{Kind: kind, Text: foldAddress(text)})
		}
	}
	return q
}

// foldAddress normalizes an address or domain for comparison. It leaves the null sender "<>" unchanged.
func foldAddress(text string) string {
	if text == "<>" {
		return text
	}
	return mail.Fold(text)
}

// sendBefore sends the pending records that are older than end, interleaved with rejections. A zero end sends
// all of them.
func (c *chronicle) sendBefore(ctx context.Context, end time.Time) error {
	for len(c.pending) > 0 && (end.IsZero() || c.pending[0].At.Before(end)) {
		r := heap.Pop(&c.pending).(pendingRecord)
		if since := c.request.Since; since != nil && r.At.Before(since.Time) || c.request.Until != nil && !r.At.Before(c.request.Until.Time) {
			continue
		}
		if err := c.refused.sendBefore(ctx, r.At); err != nil {
			return err
		}
		if c.request.Follow && r.At.After(c.began.Add(-skew)) {
			c.sent[recordKey(r.Record)] = true
		}
		if err := c.sendEvents(r.Record, r.to); err != nil {
			return err
		}
	}
	return nil
}

// recordKey returns a string that identifies a record, for deduplication.
func recordKey(r state.Record) string {
	return fmt.Sprint(r.ID, r.At.UnixMilli(), r.Event.Kind(), r.Event)
}

// sendRecord sends the events of a new record if its message matches the sender filter.
func (c *chronicle) sendRecord(ctx context.Context, r state.Record) error {
	if c.request.Sender != "" && !c.matchesSender(ctx, r) {
		return nil
	}
	return c.sendEvents(r, c.recipients.lookup(ctx, r))
}

// sendEvents sends the events of r that match the recipient filter. to lists the recipients of the message.
func (c *chronicle) sendEvents(r state.Record, to []string) error {
	for _, e := range toAPIEvents(r, to) {
		if c.request.Recipient != "" && !concernsRecipient(&e, to, mail.Fold(c.request.Recipient)) {
			continue
		}
		if err := c.send(&e); err != nil {
			return err
		}
	}
	return nil
}

// matchesSender reports whether the message of r matches the request's sender filter.
func (c *chronicle) matchesSender(ctx context.Context, r state.Record) bool {
	from, ok := c.senders[r.ID]
	if !ok {
		if len(c.senders) >= maxCachedMessages {
			clear(c.senders)
		}
		history := []state.Record{r}
		if _, born := r.Event.(*event.Accepted); !born {
			_, history, _ = c.server.queue.Show(ctx, r.ID) // the sender is unknown if the history has expired
		}
		if len(history) > 0 {
			if a, born := history[0].Event.(*event.Accepted); born {
				from = a.Envelope.From
				c.senders[r.ID] = from
			}
		}
	}
	return words.Names(from, foldAddress(c.request.Sender))
}

// concernsRecipient reports whether e concerns a recipient that matches wanted, an address or a domain. An
// event about the whole message concerns every recipient in to.
func concernsRecipient(e *api.Event, to []string, wanted string) bool {
	fits := func(address string) bool {
		a, err := mail.ParseAddress(address)
		return err == nil && words.Names(a, wanted)
	}
	if e.Recipient != "" {
		return fits(e.Recipient) || slices.ContainsFunc(e.Into, fits)
	}
	return slices.ContainsFunc(to, fits)
}

// pendingRecord is a record waiting to be sent, with the recipients of its message and a sequence number that
// breaks ties.
type pendingRecord struct {
	state.Record
	to []string
	n  int
}

// recordHeap is a min-heap of records, ordered by time.
type recordHeap []pendingRecord

func (h recordHeap) Len() int { return len(h) }
func (h recordHeap) Less(i, j int) bool {
	if !h[i].At.Equal(h[j].At) {
		return h[i].At.Before(h[j].At)
	}
	return h[i].n < h[j].n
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
