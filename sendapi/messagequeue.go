package sendapi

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
	"quorumta/queue/leader"
	"quorumta/queue/query"
)

// maxRejectedEvents limits the messages whose rejected events await a retry. They do not block the events of other
// messages.
const maxRejectedEvents = 100_000

// errEventRejected means that the webhook endpoint responded but rejected the event.
var errEventRejected = errors.New("the webhook endpoint rejected the event")

// messageQueue is the queue of one message's pending events.
type messageQueue struct {
	id mail.MessageID
	// events carry their History until the first of them is rejected.
	events   []query.ApplicationEvent
	rejected bool
	// visible belongs to the History of the event that was handled last, or is nil.
	visible *visibleHistory
	// resumeFrom is the position to resume from if the queue is lost. number is its sequence number.
	resumeFrom  positions
	number      uint64
	nextAttempt time.Time
	backoff     time.Duration
	// failure is the response to the last failed attempt.
	failure string
}

// processDue handles the queues that are due, several at a time: first those without a failure, and then
// retries for a limited time.
func (f *follower) processDue(ctx context.Context) {
	now := time.Now()
	refused := 0
	var fresh, retries []*messageQueue
	for _, l := range f.queues {
		if l.rejected {
			refused++
		}
		if l.nextAttempt.After(now) {
			continue
		}
		if l.backoff == 0 {
			fresh = append(fresh, l)
		} else {
			retries = append(retries, l)
		}
	}
	order := func(a, b *messageQueue) int { return cmp.Compare(a.number, b.number) }
	slices.SortFunc(fresh, order)
	slices.SortFunc(retries, func(a, b *messageQueue) int { return cmp.Or(a.nextAttempt.Compare(b.nextAttempt), order(a, b)) })
	for batch := range slices.Chunk(fresh, maxParallelQueues) {
		f.processQueues(ctx, batch, refused >= maxRejectedEvents)
	}
	for batch := range slices.Chunk(retries, maxParallelQueues) {
		if time.Since(now) > webhookPollInterval {
			break // go back to reading new events
		}
		f.processQueues(ctx, batch, refused >= maxRejectedEvents)
	}
	maps.DeleteFunc(f.queues, func(_ mail.MessageID, l *messageQueue) bool { return len(l.events) == 0 })
	f.backlog = backlogOf(f.queues)
}

// backlogOf describes the queues that await a retry.
func backlogOf(queues map[mail.MessageID]*messageQueue) (b backlog) {
	var oldest *messageQueue
	for _, l := range queues {
		if l.backoff == 0 {
			continue
		}
		b.Waiting++
		if oldest == nil || l.number < oldest.number {
			oldest = l
			b.Failure = l.failure
		}
	}
	return b
}

// processQueues handles queues concurrently and records the latest response.
func (f *follower) processQueues(ctx context.Context, queues []*messageQueue, full bool) {
	var mu sync.Mutex
	var workers sync.WaitGroup
	for _, l := range queues {
		workers.Go(func() {
			response := f.processQueue(ctx, l, full)
			mu.Lock()
			defer mu.Unlock()
			if response != "" {
				f.LastResponse = response
				f.At = time.Now().UTC().Truncate(time.Millisecond)
			}
		})
	}
	workers.Wait()
}

// processQueue handles a queue's events until one fails, and then schedules a retry. It returns the last
// response. If tooManyRejected is set, newly rejected events are dropped.
func (f *follower) processQueue(ctx context.Context, pending *messageQueue, tooManyRejected bool) (response string) {
	for len(pending.events) > 0 && ctx.Err() == nil {
		next := &pending.events[0]
		lastResponse := ""
		err := f.reloadHistory(ctx, pending)
		if errors.Is(err, leader.ErrNotFound) { // expired from the history
			pending.events = nil
			return response
		}
		if err == nil {
			e := newAppEvent(next, pending.visible)
			pending.visible = e.visible
			lastResponse, err = f.handle(ctx, e)
		}
		response = cmp.Or(lastResponse, response)
		if err == nil {
			pending.removeFirst()
			pending.backoff = 0
			pending.rejected = false
			continue
		}
		if ctx.Err() != nil {
			return response
		}
		rejected := errors.Is(err, errEventRejected)
		attrs := []any{"application", f.application, "webhook", f.name, "id", pending.id, "error", err}
		if tooManyRejected && rejected && !pending.rejected {
			f.server.o.Log.WarnContext(ctx, "dropping webhook event because too many rejected events are waiting to be retried", attrs...)
			pending.removeFirst()
			continue
		}
		if next.History != nil && f.server.now().Sub(next.Event().At) > f.server.o.HistoryRetention() {
			f.server.o.Log.WarnContext(ctx, "dropping webhook event because it could not be delivered within the history retention period", attrs...)
			pending.removeFirst()
			continue
		}
		pending.failure = cmp.Or(lastResponse, pending.failure)
		pending.backoff = min(max(2*pending.backoff, minBackoff), maxBackoff)
		pending.nextAttempt = time.Now().Add(pending.backoff)
		pending.rejected = pending.rejected || rejected
		if pending.rejected {
			pending.dropHistory()
		}
		f.server.o.Log.InfoContext(ctx, "webhook delivery failed and will be retried", append(attrs, "next", pending.backoff.String())...)
		return response
	}
	return response
}

// removeFirst removes the oldest event. It clears the event, because the array would retain its history.
func (l *messageQueue) removeFirst() {
	clear(l.events[:1])
	l.events = l.events[1:]
}

// dropHistory frees the histories of the queue's events. reloadHistory restores them.
func (l *messageQueue) dropHistory() {
	l.visible = nil
	for i := range l.events {
		l.events[i].History = nil
	}
}

// reloadHistory reads the message's history again if dropHistory has freed it.
func (f *follower) reloadHistory(ctx context.Context, l *messageQueue) error {
	if !slices.ContainsFunc(l.events, func(t query.ApplicationEvent) bool { return t.History == nil }) {
		return nil
	}
	_, history, err := f.show(ctx, l.id)
	if err != nil {
		return err
	}
	for i := range l.events {
		if l.events[i].Record >= len(history) {
			return fmt.Errorf("cannot call the webhook: the event is missing from the history of message %s (the history has only %d records)", l.id, len(history))
		}
		l.events[i].History = history
	}
	return nil
}
