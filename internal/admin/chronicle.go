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
	// skew is how far the clocks of nodes may be apart for events to be in order.
	skew = 2 * time.Second
	// readAhead is of how many messages the histories are read at a time.
	readAhead = 32
)

// chronicle tells events in the order of time.
type chronicle struct {
	server *Server
	ask    *api.EventsRequest
	book   addressBook
	// senders of messages that are followed, where the sender is asked for.
	senders map[mail.MessageID]mail.Address
	send    func(*api.Event) error
	later   happened
	refused refusalEvents
	// told are the newest records that were told, so that following does not repeat them.
	told map[string]bool
	// began is when following began, and caughtUp when the history had been told.
	began, caughtUp time.Time
	pushed          int
}

// chronicle answers a request for events by time, recipient or sender.
func (s *Server) chronicle(ctx context.Context, id mail.MessageID, ask *api.EventsRequest, send func(*api.Event) error) error {
	if ask.Follow && ask.Until != nil {
		return invalid("follow cannot be combined with until")
	}
	c := &chronicle{
		server: s, ask: ask, send: send, told: map[string]bool{}, senders: map[mail.MessageID]mail.Address{}, began: time.Now(),
		book: addressBook{queue: s.queue, known: map[mail.MessageID][]string{}},
	}
	if c.refused = s.refusalEvents(ask, send); ask.Refused {
		return c.refused.alone(ctx, ask.Follow)
	}
	var follow follower
	if ask.Follow {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		follow.begin(ctx, s)
		defer follow.wait()
		defer cancel()
	}
	if !ask.Follow || ask.Since != nil {
		if err := c.past(ctx, id); err != nil {
			return coded(err)
		}
	}
	if !ask.Follow {
		return nil
	}
	c.caughtUp = time.Now().Add(skew)
	for {
		records, err := follow.next(ctx)
		if err != nil {
			return coded(err)
		}
		if err := c.refused.news(ctx); err != nil && ctx.Err() == nil {
			return err
		}
		if ctx.Err() != nil {
			return nil
		}
		for _, r := range records {
			if (id != "" && r.ID != id) || r.At.Before(c.caughtUp) && c.told[recordName(r)] {
				continue
			}
			if err := c.sendRecord(ctx, r); err != nil {
				return err
			}
		}
	}
}

// past tells what is on record.
func (c *chronicle) past(ctx context.Context, id mail.MessageID) error {
	ids, missing := []mail.MessageID{id}, []string(nil)
	if id == "" {
		var err error
		if ids, missing, err = c.messages(ctx); err != nil {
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
		// Nothing older can come than what the next message begins with.
		if err := c.until(ctx, some[0].Time().Add(-skew)); err != nil {
			return err
		}
		for _, history := range histories {
			c.push(ctx, history)
		}
	}
	if err := c.until(ctx, time.Time{}); err != nil {
		return err
	}
	if err := c.refused.until(ctx, time.Time{}); err != nil {
		return err
	}
	if len(missing) > 0 {
		return fmt.Errorf("the event list is incomplete: %s", strings.Join(missing, "; "))
	}
	return nil
}

// push has the records of a history wait for their turn. Each takes the recipients along: the address book
// holds fewer messages than a backlog has, and would ask for each of them again.
func (c *chronicle) push(ctx context.Context, history []state.Record) {
	if len(history) == 0 || c.ask.Sender != "" && !c.sentBy(ctx, history[0]) {
		return
	}
	to, all := recipients(history[:1]), recipients(history)
	for _, r := range history {
		if k := r.Event.Kind(); k == event.KindExpanded || k == event.KindEdited {
			to = all
		}
		c.pushed++
		heap.Push(&c.later, happening{r, to, c.pushed})
	}
}

// messages lists those that may have such events, the oldest first.
func (c *chronicle) messages(ctx context.Context) (ids []mail.MessageID, missing []string, err error) {
	q := addressed(c.ask)
	if c.ask.Since != nil {
		q.Touched = c.ask.Since.Time
	}
	if c.ask.Until != nil {
		q.Terms = append(q.Terms, words.Term{Kind: words.Accepted, Until: c.ask.Until.Time})
	}
	for cursor := ""; ; {
		found, err := c.server.queue.Search(ctx, q, cursor, most)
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

// addressed is a search for the sender and the recipient that a request names.
func addressed(ask *api.EventsRequest) (q words.Query) {
	for kind, text := range map[words.Kind]string{words.To: ask.Recipient, words.From: ask.Sender} {
		if text != "" {
			q.Terms = append(q.Terms, words.Term{Kind: kind, Text: folded(text)})
		}
	}
	return q
}

// folded is an address or a domain as it is compared; "<>" is the null sender.
func folded(text string) string {
	if text == "<>" {
		return text
	}
	return mail.Fold(text)
}

// until tells what waits and is older than a time; zero: all.
func (c *chronicle) until(ctx context.Context, end time.Time) error {
	for len(c.later) > 0 && (end.IsZero() || c.later[0].At.Before(end)) {
		r := heap.Pop(&c.later).(happening)
		if since := c.ask.Since; since != nil && r.At.Before(since.Time) || c.ask.Until != nil && !r.At.Before(c.ask.Until.Time) {
			continue
		}
		if err := c.refused.until(ctx, r.At); err != nil {
			return err
		}
		if c.ask.Follow && r.At.After(c.began.Add(-skew)) {
			c.told[recordName(r.Record)] = true
		}
		if err := c.sendEvents(r.Record, r.to); err != nil {
			return err
		}
	}
	return nil
}

// recordName tells a record from others.
func recordName(r state.Record) string {
	return fmt.Sprint(r.ID, r.At.UnixMilli(), r.Event.Kind(), r.Event)
}

// sendRecord sends the events of a record that is followed.
func (c *chronicle) sendRecord(ctx context.Context, r state.Record) error {
	if c.ask.Sender != "" && !c.sentBy(ctx, r) {
		return nil
	}
	return c.sendEvents(r, c.book.of(ctx, r))
}

// sendEvents sends those of a record that were asked for. to are the recipients of its message.
func (c *chronicle) sendEvents(r state.Record, to []string) error {
	for _, e := range flatten(r, to) {
		if c.ask.Recipient != "" && !concerns(&e, to, mail.Fold(c.ask.Recipient)) {
			continue
		}
		if err := c.send(&e); err != nil {
			return err
		}
	}
	return nil
}

// sentBy reports whether the message is from the sender that was asked for.
func (c *chronicle) sentBy(ctx context.Context, r state.Record) bool {
	from, ok := c.senders[r.ID]
	if !ok {
		if len(c.senders) >= pages {
			clear(c.senders)
		}
		history := []state.Record{r}
		if _, born := r.Event.(*event.Accepted); !born {
			_, history, _ = c.server.queue.Show(ctx, r.ID) // of what is gone nobody knows the sender
		}
		if len(history) > 0 {
			if a, born := history[0].Event.(*event.Accepted); born {
				from = a.Envelope.From
				c.senders[r.ID] = from
			}
		}
	}
	return words.Names(from, folded(c.ask.Sender))
}

// concerns reports whether an event is about a recipient, by its address or its domain. to are the
// recipients of the message: what is about the whole of it is about each.
func concerns(e *api.Event, to []string, wanted string) bool {
	fits := func(address string) bool {
		a, err := mail.ParseAddress(address)
		return err == nil && words.Names(a, wanted)
	}
	if e.Recipient != "" {
		return fits(e.Recipient) || slices.ContainsFunc(e.Into, fits)
	}
	return slices.ContainsFunc(to, fits)
}

// happening is a record, the recipients of its message, and its place in the order of reading.
type happening struct {
	state.Record
	to []string
	n  int
}

// happened are records, the oldest first.
type happened []happening

func (h happened) Len() int { return len(h) }
func (h happened) Less(i, j int) bool {
	if !h[i].At.Equal(h[j].At) {
		return h[i].At.Before(h[j].At)
	}
	return h[i].n < h[j].n
}
func (h happened) Swap(i, j int) { h[i], h[j] = h[j], h[i] }

// Push implements heap.Interface.
func (h *happened) Push(r any) { *h = append(*h, r.(happening)) }

// Pop implements heap.Interface.
func (h *happened) Pop() any {
	last := len(*h) - 1
	r := (*h)[last]
	(*h)[last] = happening{}
	*h = (*h)[:last]
	return r
}
