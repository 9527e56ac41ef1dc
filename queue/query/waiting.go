package query

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"quorumta/internal/netutil"
	"quorumta/internal/rpc"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/search/syntax"
	"quorumta/queue/state"
	"quorumta/queue/summary"
)

const callWaiting rpc.Method[countRequest, *WaitingMail] = "queue.waiting.terms"

// RecipientWait says what a queued recipient waits for.
type RecipientWait struct {
	Recipient uint32
	// Hops holds the keys of the next hops of which any one may take the recipient. It is empty if there is none,
	// if Unknown is set because its MX hosts could not be looked up in time, or if Unrouted is set because a router's
	// condition or lookup has failed.
	Hops              []string
	Unknown, Unrouted bool
	// Configured is set if a router or an operator has named the hosts.
	Configured bool
	// HopSuspension is the key of a suspension that stops the next hops, and MailSuspension that of one for the
	// application, sender, login or domain.
	HopSuspension, MailSuspension string
	// Held is set if the recipient is held. Only its suspensions are then given.
	Held bool
}

// Locator returns an entry for each recipient of a message that is pending or being sent. It may omit held ones, and
// returns none for a message that is scheduled for later. It is not safe for concurrent use.
type Locator func(context.Context, *state.Message) []RecipientWait

// errNoLocator means that the node is starting.
var errNoLocator = errors.New("this node cannot route mail yet")

// newLocator returns a Locator for one scan.
func (client *Client) newLocator() (Locator, error) {
	if client.o.Locator != nil {
		if locate := client.o.Locator(); locate != nil {
			return locate, nil
		}
	}
	return nil, errNoLocator
}

// withHops returns a copy of q, which may be nil, that can evaluate its terms about next hops. They set unlocated
// if they meet a recipient whose next hop is unknown. A query that can already evaluate them is returned as it is.
func (client *Client) withHops(ctx context.Context, q *syntax.Query, unlocated *atomic.Bool) (*syntax.Query, error) {
	if !q.HasNextHop() || q.Hops != nil {
		return q, nil
	}
	locate, err := client.newLocator()
	if err != nil {
		return nil, err
	}
	var mu sync.Mutex // guards locate
	bound := *q
	bound.Hops = func(message any, name string) (recipients []uint32) {
		mu.Lock()
		defer mu.Unlock()
		for _, w := range locate(ctx, message.(*state.Message)) {
			if w.Unknown || w.Unrouted {
				unlocated.Store(true)
			}
			if slices.ContainsFunc(w.Hops, func(hop string) bool { return netutil.NextHopMatches(hop, name) }) {
				recipients = append(recipients, w.Recipient)
			}
		}
		return recipients
	}
	return &bound, nil
}

// WaitingMail is the mail that waits for delivery, whether it has been tried or not.
type WaitingMail struct {
	// Hops holds the mail for each next hop, by its key.
	Hops map[string]*HopBacklog `json:"hops"`
	// Suspensions counts the messages that each suspension stops, by its key. SuspendedDue counts the due messages
	// whose due recipients are all suspended.
	Suspensions  map[string]int `json:"suspensions"`
	SuspendedDue int            `json:"suspended_due"`
	// Held counts the other messages that each suspension covers, which are held. SuspendedDeferred counts the
	// suspended recipients whose last attempt has failed, by domain.
	Held              map[string]int `json:"held,omitempty"`
	SuspendedDeferred map[string]int `json:"suspended_deferred,omitempty"`
	// Unlocated counts the recipients whose MX hosts are unknown, and Unrouted those whose routing has failed.
	Unlocated int `json:"unlocated"`
	Unrouted  int `json:"unrouted,omitempty"`
	// Totals counts all queued messages in the same scan, so that the figures agree. It is nil if a shard is missing, or
	// its node runs a version that does not count them.
	Totals *Totals `json:"totals,omitempty"`
	// AsOf is the time of the oldest scan used. Missing describes the shards that failed or had no leader.
	AsOf    time.Time `json:"as_of"`
	Missing []string  `json:"-"`
}

// HopBacklog is the mail that waits for one next hop.
type HopBacklog struct {
	Messages   int       `json:"messages"`
	Recipients int       `json:"recipients"`
	Oldest     time.Time `json:"oldest"`
	// Domains counts the recipients by domain.
	Domains    map[string]int `json:"domains"`
	Configured bool           `json:"configured,omitempty"`
	// Blocked is set if the next hop is suspended, and some of its mail has no other one.
	Blocked bool `json:"blocked,omitempty"`

	// lastCountedID is the message that was counted last.
	lastCountedID mail.MessageID
}

func newWaitingMail() *WaitingMail {
	return &WaitingMail{
		Hops: map[string]*HopBacklog{}, Suspensions: map[string]int{}, Held: map[string]int{}, SuspendedDeferred: map[string]int{}, Totals: new(Totals),
	}
}

// hop returns the entry of a next hop, which has mail that was accepted at the given time.
func (w *WaitingMail) hop(key string, accepted time.Time) *HopBacklog {
	h := w.Hops[key]
	if h == nil {
		h = &HopBacklog{Oldest: accepted, Domains: map[string]int{}}
		w.Hops[key] = h
	}
	if accepted.Before(h.Oldest) {
		h.Oldest = accepted
	}
	return h
}

// addMessage counts a message.
func (w *WaitingMail) addMessage(m *state.Message, waits []RecipientWait, now time.Time) {
	w.Totals.count(m, "", now)
	suspensions := map[string]bool{}
	held := map[string]bool{}
	deliverable := false
	for _, x := range waits {
		if x.Held {
			held[x.HopSuspension] = true
			held[x.MailSuspension] = true
			continue
		}
		r := &m.Recipients[x.Recipient]
		if x.HopSuspension+x.MailSuspension != "" && r.Error != event.ErrorNone {
			w.SuspendedDeferred[mail.Fold(r.Address.Domain)]++
		}
		for _, key := range x.Hops {
			h := w.hop(key, m.At)
			if h.lastCountedID != m.Accepted.ID {
				h.lastCountedID = m.Accepted.ID
				h.Messages++
			}
			h.Recipients++
			h.Domains[mail.Fold(r.Address.Domain)]++
			h.Configured = h.Configured || x.Configured
			h.Blocked = h.Blocked || x.HopSuspension != ""
		}
		if x.Unknown {
			w.Unlocated++
		}
		if x.Unrouted {
			w.Unrouted++
		}
		suspensions[x.HopSuspension] = true
		suspensions[x.MailSuspension] = true
		deliverable = deliverable || (x.HopSuspension+x.MailSuspension == "" && !r.Due.After(now))
	}
	delete(suspensions, "")
	for key := range suspensions {
		w.Suspensions[key]++
	}
	for key := range held {
		if key != "" && !suspensions[key] {
			w.Held[key]++
		}
	}
	if len(suspensions) > 0 && !deliverable && State(m, now) == string(summary.Due) {
		w.SuspendedDue++
	}
}

// addShard adds the result of a shard, which it does not modify.
func (w *WaitingMail) addShard(shard *WaitingMail) {
	for key, x := range shard.Hops {
		h := w.hop(key, x.Oldest)
		h.Messages += x.Messages
		h.Recipients += x.Recipients
		h.Configured = h.Configured || x.Configured
		h.Blocked = h.Blocked || x.Blocked
		for domain, n := range x.Domains {
			h.Domains[domain] += n
		}
	}
	for key, n := range shard.Suspensions {
		w.Suspensions[key] += n
	}
	for key, n := range shard.Held {
		w.Held[key] += n
	}
	for domain, n := range shard.SuspendedDeferred {
		w.SuspendedDeferred[domain] += n
	}
	if w.Totals != nil && shard.Totals != nil {
		w.Totals.add(*shard.Totals)
	} else {
		w.Totals = nil
	}
	w.SuspendedDue += shard.SuspendedDue
	w.Unlocated += shard.Unlocated
	w.Unrouted += shard.Unrouted
	if w.AsOf.IsZero() || shard.AsOf.Before(w.AsOf) {
		w.AsOf = shard.AsOf
	}
}

// serveWaiting counts the waiting mail in this node's replica.
func (client *Client) serveWaiting(ctx context.Context, req countRequest) (*WaitingMail, error) {
	return client.waiting.get(ctx, client, req.Shard, client.scanWaiting)
}

// scanWaiting routes a shard's queued messages, and sums them by next hop and by suspension.
func (client *Client) scanWaiting(ctx context.Context, shard uint16) (w *WaitingMail, err error) {
	defer func() {
		if panicked := recover(); panicked != nil { // one message must not crash the node
			err = fmt.Errorf("routing has failed: %v", panicked)
		}
	}()
	locate, err := client.newLocator()
	if err != nil {
		return nil, err
	}
	w = newWaitingMail()
	w.AsOf = client.o.Now()
	err = client.o.Replicas.View(shard, func(r state.Reader) {
		state.EachMessage(r, "", func(m *state.Message) bool {
			w.addMessage(m, locate(ctx, m), w.AsOf)
			return ctx.Err() == nil
		})
	})
	return w, cmp.Or(err, ctx.Err())
}

// WaitingMail returns the mail of all shards that waits for each next hop and each suspension.
func (client *Client) WaitingMail(ctx context.Context) (WaitingMail, error) {
	all := newWaitingMail()
	shards, err := client.shards()
	if err != nil {
		return WaitingMail{}, err
	}
	responses, missing := queryBestEffort(ctx, client, shards, callWaiting, client.serveWaiting, func(shard uint16) countRequest { return countRequest{shard} })
	all.Missing = missing
	if len(missing) > 0 {
		all.Totals = nil
	}
	for _, shard := range responses {
		if shard != nil {
			all.addShard(shard)
		}
	}
	return *all, nil
}
