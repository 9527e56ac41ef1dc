package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"quorumta/mail"
	"quorumta/queue"
)

// mostRefused bounds the messages whose events were refused and are done again later. They keep back
// no events of others.
const mostRefused = 100_000

// errRefused: somebody has answered, and does not take this event.
var errRefused = errors.New("refused")

// lane has the events of a message that are still to be done.
type lane struct {
	id mail.MessageID
	// events have their history as long as the first of them was not refused.
	events  []queue.Told
	refused bool
	// from is where to begin again if nobody knows of the lane; number is how many lanes there were
	// before.
	from   places
	number uint64
	next   time.Time
	rest   time.Duration
}

// work does what is due, of several messages at a time: what was never tried first, then the others for
// a moment.
func (f *follower) work(ctx context.Context) {
	now, refused := time.Now(), 0
	var fresh, again []*lane
	for _, l := range f.lanes {
		if l.refused {
			refused++
		}
		switch {
		case l.next.After(now):
		case l.rest == 0:
			fresh = append(fresh, l)
		default:
			again = append(again, l)
		}
	}
	order := func(a, b *lane) int { return cmp.Compare(a.number, b.number) }
	slices.SortFunc(fresh, order)
	slices.SortFunc(again, func(a, b *lane) int { return cmp.Or(a.next.Compare(b.next), order(a, b)) })
	for some := range slices.Chunk(fresh, atOnce) {
		f.together(ctx, some, refused >= mostRefused)
	}
	for some := range slices.Chunk(again, atOnce) {
		if time.Since(now) > idleTime {
			break // there may be news
		}
		f.together(ctx, some, refused >= mostRefused)
	}
	maps.DeleteFunc(f.lanes, func(_ mail.MessageID, l *lane) bool { return len(l.events) == 0 })
}

// together goes through lanes at the same time.
func (f *follower) together(ctx context.Context, lanes []*lane, full bool) {
	var mu sync.Mutex
	var working sync.WaitGroup
	for _, l := range lanes {
		working.Go(func() {
			answer := f.goThrough(ctx, l, full)
			mu.Lock()
			defer mu.Unlock()
			if answer != "" {
				f.Answered, f.At = answer, time.Now().UTC().Truncate(time.Second)
			}
		})
	}
	working.Wait()
}

// goThrough does the events of a lane until one fails. It returns the last answer. full: no more can be
// remembered that are refused.
func (f *follower) goThrough(ctx context.Context, l *lane, full bool) (answer string) {
	for len(l.events) > 0 && ctx.Err() == nil {
		t := &l.events[0]
		said, err := "", f.recall(ctx, l)
		if errors.Is(err, queue.ErrNotFound) { // it is no part of the history any more
			l.events = nil
			return answer
		}
		if err == nil {
			said, err = f.do(ctx, t)
		}
		answer = cmp.Or(said, answer)
		if err == nil {
			l.events, l.rest, l.refused = l.events[1:], 0, false
			continue
		}
		if ctx.Err() != nil {
			return answer
		}
		refused := errors.Is(err, errRefused)
		about := []any{"application", f.application, "webhook", f.name, "id", l.id, "error", err}
		if full && refused && !l.refused {
			f.s.o.Log.WarnContext(ctx, "dropping webhook event because too many rejected events are waiting to be retried", about...)
			l.events = l.events[1:]
			continue
		}
		if t.History != nil && f.s.now().Sub(t.Event().At) > f.s.o.History {
			f.s.o.Log.WarnContext(ctx, "dropping webhook event because it could not be delivered within the history retention period", about...)
			l.events = l.events[1:]
			continue
		}
		l.rest = min(max(2*l.rest, firstRest), longestRest)
		l.next = time.Now().Add(l.rest)
		if l.refused = l.refused || refused; l.refused {
			l.forget()
		}
		f.s.o.Log.InfoContext(ctx, "webhook delivery failed and will be retried", append(about, "next", l.rest.String())...)
		return answer
	}
	return answer
}

// forget leaves the history of the lane's message to the queue.
func (l *lane) forget() {
	for i := range l.events {
		l.events[i].History = nil
	}
}

// recall reads it again.
func (f *follower) recall(ctx context.Context, l *lane) error {
	if !slices.ContainsFunc(l.events, func(t queue.Told) bool { return t.History == nil }) {
		return nil
	}
	_, history, err := f.show(ctx, l.id)
	if err != nil {
		return err
	}
	for i := range l.events {
		if l.events[i].Record >= len(history) {
			return fmt.Errorf("the event is missing from the history of %s, which has only %d records", l.id, len(history))
		}
		l.events[i].History = history
	}
	return nil
}
