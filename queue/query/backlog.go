package query

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"quorumta/mail"
	"quorumta/queue/state"
)

const (
	callBacklog = "queue.backlog"
	// backlogTime is for how long the answer of a shard is used again, or backlogShare times as
	// long as it took, whichever is longer: many open messages are not gone through all the time.
	backlogTime  = 2 * time.Second
	backlogShare = 30
)

// Backlog is what waits for the recipients of a domain.
type Backlog struct {
	Domain string `json:"domain"`
	// Recipients are open; Held of them wait for somebody to release them.
	Recipients int `json:"recipients"`
	Held       int `json:"held,omitempty"`
	// Oldest is when the oldest message came, Next when one is tried next; zero: none has a time.
	Oldest time.Time `json:"oldest"`
	Next   time.Time `json:"next,omitzero"`
	// Host, Reply and Replied are the last answer.
	Host    string    `json:"host,omitempty"`
	Reply   string    `json:"reply,omitempty"`
	Replied time.Time `json:"replied,omitzero"`
}

// add adds what waits elsewhere.
func (b *Backlog) add(o *Backlog) {
	b.Recipients += o.Recipients
	b.Held += o.Held
	if b.Oldest.IsZero() || o.Oldest.Before(b.Oldest) {
		b.Oldest = o.Oldest
	}
	if b.Next.IsZero() || !o.Next.IsZero() && o.Next.Before(b.Next) {
		b.Next = o.Next
	}
	if o.Replied.After(b.Replied) {
		b.Host, b.Reply, b.Replied = o.Host, o.Reply, o.Replied
	}
}

// backlogged is what a shard answers, and as of when.
type backlogged struct {
	Domains []Backlog `json:"domains"`
	AsOf    time.Time `json:"as_of"`
	until   time.Time // it is used again until then
}

// backlogs remembers the answers of shards.
type backlogs struct {
	mu     sync.Mutex
	shards map[uint16]*gathering
}

// gathering is a shard that is gone through, or was.
type gathering struct {
	done   chan struct{} // closed when there is an answer
	answer backlogged
	err    error
}

// fresh reports whether it is under way, or may be used again.
func (g *gathering) fresh() bool {
	select {
	case <-g.done:
		return time.Now().Before(g.answer.until)
	default:
		return true
	}
}

// serveBacklog answers from this node's replica. Going through a shard may take longer than who
// asks waits. It goes on then, for who asks next.
func (a *Asker) serveBacklog(ctx context.Context, ask counting) (backlogged, error) {
	b := &a.backlogs
	b.mu.Lock()
	g := b.shards[ask.Shard]
	if g == nil || !g.fresh() {
		g = &gathering{done: make(chan struct{})}
		if !a.o.Spawn(func(ctx context.Context) {
			defer close(g.done)
			g.answer, g.err = a.gather(ctx, ask.Shard)
		}) {
			b.mu.Unlock()
			return backlogged{}, context.Canceled // the node ends
		}
		if b.shards == nil {
			b.shards = map[uint16]*gathering{}
		}
		b.shards[ask.Shard] = g
	}
	b.mu.Unlock()
	select {
	case <-g.done:
		return g.answer, g.err
	case <-ctx.Done():
		return backlogged{}, ctx.Err()
	}
}

// gather goes through the open messages of a shard.
func (a *Asker) gather(ctx context.Context, shard uint16) (backlogged, error) {
	began := time.Now()
	domains := map[string]*Backlog{}
	err := a.o.Replicas.View(shard, func(r state.Reader) {
		state.Open(r, "", func(id mail.MessageID) bool {
			if m, ok := state.Load(r, id); ok {
				await(m, domains)
			}
			return ctx.Err() == nil
		})
	})
	if err != nil || ctx.Err() != nil {
		return backlogged{}, cmp.Or(err, ctx.Err())
	}
	now := backlogged{Domains: make([]Backlog, 0, len(domains)), AsOf: a.o.Now()}
	for _, b := range domains {
		now.Domains = append(now.Domains, *b)
	}
	if took := time.Since(began); took > 20*time.Millisecond {
		now.until = time.Now().Add(max(backlogTime, backlogShare*took))
	}
	return now, nil
}

// await counts the open recipients of a message.
func await(m *state.Message, domains map[string]*Backlog) {
	for i := range m.Recipients {
		r := &m.Recipients[i]
		if !r.Phase.Open() {
			continue
		}
		one := Backlog{Domain: mail.Fold(r.Address.Domain), Recipients: 1, Oldest: m.At, Host: r.Host, Replied: r.LastFailed}
		if r.Reply.Text != "" || r.Reply.Code != 0 {
			if one.Reply = r.Reply.Text; r.Reply.Code != 0 {
				one.Reply = r.Reply.String()
			}
		}
		if m.Held || m.Suspended || r.Phase == state.Held {
			one.Held = 1
		} else if r.Phase == state.Pending {
			one.Next = r.Due
		}
		if b := domains[one.Domain]; b != nil {
			b.add(&one)
		} else {
			domains[one.Domain] = &one
		}
	}
}

// Backlog lists the domains for whose recipients mail waits, those with the most first. It is as of
// the time, which may be a while ago where very much waits. missing says what did not answer.
func (a *Asker) Backlog(ctx context.Context) (domains []Backlog, asOf time.Time, missing []string, err error) {
	shards, err := a.shards()
	if err != nil {
		return nil, asOf, nil, err
	}
	answers, missing := each(ctx, a, shards, callBacklog, a.serveBacklog, func(shard uint16) counting { return counting{shard} })
	sums := map[string]*Backlog{}
	for _, l := range answers {
		if !l.AsOf.IsZero() && (asOf.IsZero() || l.AsOf.Before(asOf)) {
			asOf = l.AsOf
		}
		for _, one := range l.Domains { // a copy: the shard's answer is used again
			if sum := sums[one.Domain]; sum != nil {
				sum.add(&one)
			} else {
				sums[one.Domain] = &one
			}
		}
	}
	for _, b := range sums {
		domains = append(domains, *b)
	}
	slices.SortFunc(domains, func(a, b Backlog) int {
		return cmp.Or(cmp.Compare(b.Recipients, a.Recipients), cmp.Compare(a.Domain, b.Domain))
	})
	return domains, asOf, missing, nil
}
