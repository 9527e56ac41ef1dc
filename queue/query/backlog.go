package query

import (
	"cmp"
	"context"
	"slices"
	"time"

	"quorumta/internal/rpc"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

const callBacklog rpc.Method[countRequest, backlogResponse] = "queue.backlog"

// Backlog summarizes the mail queued for one recipient domain.
type Backlog struct {
	Domain string `json:"domain"`
	// Recipients is the number of queued recipients, of which Held are waiting to be released.
	Recipients int `json:"recipients"`
	Held       int `json:"held,omitempty"`
	// Oldest is the arrival time of the oldest message. Next is the time of the next attempt, or zero if none
	// is scheduled.
	Oldest time.Time `json:"oldest"`
	Next   time.Time `json:"next,omitzero"`
	// Host, Reply and Replied describe the most recent failure.
	Host    string    `json:"host,omitempty"`
	Reply   string    `json:"reply,omitempty"`
	Replied time.Time `json:"replied,omitzero"`
	// Error is the kind of that failure. Deferred counts the recipients that have failed and will be retried.
	Error    event.ErrorKind `json:"error,omitempty"`
	Deferred int             `json:"deferred,omitempty"`
}

// add merges o into b.
func (b *Backlog) add(o *Backlog) {
	b.Recipients += o.Recipients
	b.Held += o.Held
	b.Deferred += o.Deferred
	if b.Oldest.IsZero() || o.Oldest.Before(b.Oldest) {
		b.Oldest = o.Oldest
	}
	if b.Next.IsZero() || (!o.Next.IsZero() && o.Next.Before(b.Next)) {
		b.Next = o.Next
	}
	if o.Replied.After(b.Replied) {
		b.Host = o.Host
		b.Reply = o.Reply
		b.Replied = o.Replied
		b.Error = o.Error
	}
}

// backlogResponse is one shard's backlog and the time of the scan.
type backlogResponse struct {
	Domains []Backlog `json:"domains"`
	AsOf    time.Time `json:"as_of"`
	// version is the state that was scanned. It is known only on the node that has done so.
	version state.Version
}

// serveBacklog returns the backlog of this node's replica.
func (qc *Client) serveBacklog(ctx context.Context, req countRequest) (backlogResponse, error) {
	return qc.backlogs.get(ctx, qc, req.Shard, qc.scanBacklog)
}

// scanBacklog scans a shard's queued messages and sums them by recipient domain. It reads none of them if the shard has
// not changed since the last scan.
func (qc *Client) scanBacklog(ctx context.Context, shard uint16) (backlogResponse, error) {
	domains := map[string]*Backlog{}
	last := qc.backlogs.previous(shard)
	var version state.Version
	err := qc.o.Replicas.View(shard, func(r state.Reader) {
		version = state.VersionOf(r)
		if version.IsSame(last.version) {
			return
		}
		state.EachMessagePart(r, "", func(m *state.Message, _ bool) bool {
			addToBacklog(m, domains)
			return ctx.Err() == nil
		})
	})
	if err != nil || ctx.Err() != nil {
		return backlogResponse{}, cmp.Or(err, ctx.Err())
	}
	if version.IsSame(last.version) {
		last.AsOf = qc.o.Now()
		return last, nil
	}
	now := backlogResponse{Domains: make([]Backlog, 0, len(domains)), AsOf: qc.o.Now(), version: version}
	for _, b := range domains {
		now.Domains = append(now.Domains, *b)
	}
	return now, nil
}

// addToBacklog adds m's queued recipients to the totals of their domains.
func addToBacklog(m *state.Message, domains map[string]*Backlog) {
	for i := range m.Recipients {
		r := &m.Recipients[i]
		if !r.Phase.IsQueued() {
			continue
		}
		one := Backlog{Domain: mail.Fold(r.Address.Domain), Recipients: 1, Oldest: m.At, Host: r.Host, Replied: r.LastFailed, Error: r.Error}
		if r.Reply.Text != "" || r.Reply.Code != 0 {
			one.Reply = r.Reply.Text
			if r.Reply.Code != 0 {
				one.Reply = r.Reply.String()
			}
		}
		if m.Held || m.Suspended || r.Phase == state.Held {
			one.Held = 1
		} else if r.Phase == state.Pending {
			one.Next = r.Due
		}
		if one.Held == 0 && r.Error != event.ErrorNone {
			one.Deferred = 1
		}
		if b := domains[one.Domain]; b != nil {
			b.add(&one)
		} else {
			domains[one.Domain] = &one
		}
	}
}

// Backlog returns the domains that have queued recipients, largest first. asOf is the time of the oldest scan
// used, which can be some time ago for a large queue. missing describes the shards that failed or had no
// leader.
func (qc *Client) Backlog(ctx context.Context) (domains []Backlog, asOf time.Time, missing []string, err error) {
	shards, err := qc.shards()
	if err != nil {
		return nil, asOf, nil, err
	}
	responses, missing := queryBestEffort(ctx, qc, shards, callBacklog, qc.serveBacklog, func(shard uint16) countRequest { return countRequest{shard} })
	sums := map[string]*Backlog{}
	for _, l := range responses {
		if !l.AsOf.IsZero() && (asOf.IsZero() || l.AsOf.Before(asOf)) {
			asOf = l.AsOf
		}
		for _, one := range l.Domains { // a copy, because the shard's response is cached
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
