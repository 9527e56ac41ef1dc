package leader

import (
	"maps"
	"sync"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
)

const (
	// maxRetried limits the tracked operator retries. Other mail waiting for the same host is retried along
	// with them.
	maxRetried = 50_000
	// retryTrackingTTL is how long they are tracked, which is long enough to route each one.
	retryTrackingTTL = 10 * time.Second
)

// retryTracker tracks the messages that an operator has retried, for the delivery scheduler. It is safe for
// concurrent use.
type retryTracker struct {
	signal chan struct{} // signaled by add
	// operationSignal is signaled for other operator actions.
	operationSignal chan struct{}

	mu    sync.Mutex
	ids   []mail.MessageID
	times map[mail.MessageID]time.Time
}

// recordProposal records the time of an operator's retry before it is committed. It ignores other groups.
func (r *retryTracker) recordProposal(g event.Group, now time.Time) {
	if len(g.Events) == 0 || g.Events[0].Kind() != event.KindRetried {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.times) >= maxRetried {
		maps.DeleteFunc(r.times, func(_ mail.MessageID, at time.Time) bool { return now.Sub(at) >= retryTrackingTTL })
	}
	if r.times == nil {
		r.times = map[mail.MessageID]time.Time{}
	}
	if len(r.times) < maxRetried {
		r.times[g.ID] = now
	}
}

// add records that a retry has been applied, and signals the delivery scheduler.
func (r *retryTracker) add(id mail.MessageID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.ids) < maxRetried {
		r.ids = append(r.ids, id)
	}
	select {
	case r.signal <- struct{}{}:
	default:
	}
}

// RetrySignal returns a channel that is signaled when TakeRetried may have new messages. It must have only one
// reader.
func (l *Leader) RetrySignal() <-chan struct{} { return l.retries.signal }

// TakeRetried returns the messages that an operator has retried since the last call. They are already due. complete is
// false if there may have been more than it can track.
func (l *Leader) TakeRetried() (ids []mail.MessageID, complete bool) {
	l.retries.mu.Lock()
	defer l.retries.mu.Unlock()
	ids = l.retries.ids
	l.retries.ids = nil
	return ids, len(ids) < maxRetried
}

// WasRetried reports whether an operator has just retried the message, in which case it must be tried
// regardless of its host's status.
func (l *Leader) WasRetried(id mail.MessageID) bool {
	l.retries.mu.Lock()
	defer l.retries.mu.Unlock()
	at, ok := l.retries.times[id]
	return ok && l.opt.Clock.Now().Sub(at) < retryTrackingTTL
}

// OperatorChanges returns a channel that is signaled when a message is held, released, resumed, removed, bounced or
// edited. It must have only one reader.
func (l *Leader) OperatorChanges() <-chan struct{} { return l.retries.operationSignal }

// signalOperation signals the OperatorChanges channel if the event is one of those actions.
func (l *Leader) signalOperation(ev event.Event) {
	switch ev.(type) {
	case *event.Held, *event.Released, *event.Resumed, *event.Removed, *event.Bounced, *event.Edited:
		select {
		case l.retries.operationSignal <- struct{}{}:
		default:
		}
	}
}
