package worker

import (
	"maps"
	"sync"

	"quorumta/delivery/site"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
)

// maxWaiters limits the recipients that are remembered for one suspended upstream. Others follow
// their retry schedule, as all do after a restart.
const maxWaiters = 50_000

// waiters remembers the recipients that were deferred while one of their upstreams was suspended.
// It is safe for concurrent use.
type waiters struct {
	mu     sync.Mutex
	bySite map[string]*siteWaiters
}

// siteWaiters are the recipients that wait for one upstream.
type siteWaiters struct {
	site       *site.Site
	recipients map[waiter]struct{}
}

type waiter struct {
	id        mail.MessageID
	recipient uint32
}

// add remembers that recipients wait for a suspended upstream.
func (w *waiters) add(s *site.Site, id mail.MessageID, recipients []uint32) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.bySite == nil {
		w.bySite = map[string]*siteWaiters{}
	}
	list := w.bySite[s.Key()]
	if list == nil {
		list = &siteWaiters{site: s, recipients: map[waiter]struct{}{}}
		w.bySite[s.Key()] = list
	}
	for _, n := range recipients {
		if len(list.recipients) < maxWaiters {
			list.recipients[waiter{id, n}] = struct{}{}
		}
	}
}

// takeResumed removes and returns, by message, the recipients whose upstream is no longer suspended.
func (w *waiters) takeResumed(suspended func(*site.Site) bool) map[mail.MessageID][]uint32 {
	w.mu.Lock()
	defer w.mu.Unlock()
	resumed := map[mail.MessageID][]uint32{}
	maps.DeleteFunc(w.bySite, func(_ string, list *siteWaiters) bool {
		if suspended(list.site) {
			return false
		}
		for x := range list.recipients {
			resumed[x.id] = append(resumed[x.id], x.recipient)
		}
		return true
	})
	return resumed
}

// RetryResumed makes recipients due that were deferred while an upstream was suspended, if that
// suspension has ended. It does not wait for the queue.
func (p *Pool) RetryResumed() {
	resumed := p.waiters.takeResumed(func(s *site.Site) bool { return p.o.Suspensions.IsSuspended(s) })
	if len(resumed) == 0 {
		return
	}
	p.o.Recorders.Go(func() {
		attempt := event.Attempt{Node: p.o.Process.Node, Reply: mail.Reply{Text: "a suspended upstream is available again"}}
		for id, recipients := range resumed {
			// Without an error and a time, Deferred makes them due now and uses no retry step.
			due := &event.Deferred{Recipients: recipients, Attempt: attempt}
			if p.workCtx.Err() != nil || p.o.Queue.CommitOutcome(p.o.RecordCtx, queue.Outcome{ID: id, Events: []event.Event{due}}) != nil {
				return // shutting down: the retry schedule still applies
			}
		}
	})
}
