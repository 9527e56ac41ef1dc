package office

import (
	"maps"
	"sync"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
)

const (
	// mostRetried is how many messages are remembered that an operator wants tried at once. What
	// waits for the same host as one of them is tried with it.
	mostRetried = 50_000
	// retriedFor is how long they are: until then each was routed.
	retriedFor = 10 * time.Second
)

// retried are messages that an operator has had tried again, for those who deliver. The methods are
// safe for concurrent use.
type retried struct {
	bell chan struct{} // sent to by add
	// operated is the same for an operator's other acts.
	operated chan struct{}

	mu    sync.Mutex
	ids   []mail.MessageID
	times map[mail.MessageID]time.Time
}

// expect notes a message before it is due by an operator's act.
func (r *retried) expect(g event.Group, now time.Time) {
	if len(g.Events) == 0 || g.Events[0].Kind() != event.KindRetried {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.times) >= mostRetried {
		maps.DeleteFunc(r.times, func(_ mail.MessageID, at time.Time) bool { return now.Sub(at) >= retriedFor })
	}
	if r.times == nil {
		r.times = map[mail.MessageID]time.Time{}
	}
	if len(r.times) < mostRetried {
		r.times[g.ID] = now
	}
}

// add notes that it is due.
func (r *retried) add(id mail.MessageID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.ids) < mostRetried {
		r.ids = append(r.ids, id)
	}
	select {
	case r.bell <- struct{}{}:
	default:
	}
}

// Retrying is sent to when Retried may have something to give. It has one reader.
func (o *Office) Retrying() <-chan struct{} { return o.retried.bell }

// Retried returns the messages that an operator has had tried again since the last call. They are due
// already.
func (o *Office) Retried() []mail.MessageID {
	o.retried.mu.Lock()
	defer o.retried.mu.Unlock()
	ids := o.retried.ids
	o.retried.ids = nil
	return ids
}

// WasRetried reports whether an operator has had a message tried again a moment ago: it is to be tried,
// whatever is known of its host.
func (o *Office) WasRetried(id mail.MessageID) bool {
	o.retried.mu.Lock()
	defer o.retried.mu.Unlock()
	at, ok := o.retried.times[id]
	return ok && o.opt.Clock.Now().Sub(at) < retriedFor
}

// Operated is sent to when a message was held, released, removed or changed, or suspended mail
// may go again. It has one reader.
func (o *Office) Operated() <-chan struct{} { return o.retried.operated }

func (o *Office) noteOperation(ev event.Event) {
	switch ev.(type) {
	case *event.Held, *event.Released, *event.Resumed, *event.Removed, *event.Bounced, *event.Edited:
		select {
		case o.retried.operated <- struct{}{}:
		default:
		}
	}
}
