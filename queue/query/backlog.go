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
	// Oldest is the arrival time of the oldest message. NextAttempt is the time of the next attempt, or zero if none
	// is scheduled.
	Oldest      time.Time `json:"oldest"`
	NextAttempt time.Time `json:"next,omitzero"`
	// Host, Reply and RepliedAt describe the most recent failure.
	Host      string    `json:"host,omitempty"`
	Reply     string    `json:"reply,omitempty"`
	RepliedAt time.Time `json:"replied,omitzero"`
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
	if b.NextAttempt.IsZero() || (!o.NextAttempt.IsZero() && o.NextAttempt.Before(b.NextAttempt)) {
		b.NextAttempt = o.NextAttempt
	}
	if o.RepliedAt.After(b.RepliedAt) {
		b.Host = o.Host
		b.Reply = o.Reply
		b.RepliedAt = o.RepliedAt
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
func (client *Client) serveBacklog(ctx context.Context, req countRequest) (backlogResponse, error) {
	return client.backlogs.get(ctx, client, req.Shard, client.scanBacklog)
}

// scanBacklog scans a shard's queued messages and sums them by recipient domain. It reads none of them if the shard has
// not changed since the last scan.
func (client *Client) scanBacklog(ctx context.Context, shard uint16) (backlogResponse, error) {
	domains := map[string]*Backlog{}
	last := client.backlogs.previous(shard)
	var version state.Version
	err := client.o.Replicas.View(shard, func(r state.Reader) {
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
		last.AsOf = client.o.Now()
		return last, nil
	}
	now := backlogResponse{Domains: make([]Backlog, 0, len(domains)), AsOf: client.o.Now(), version: version}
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
		entry := Backlog{Domain: mail.Fold(r.Address.Domain), Recipients: 1, Oldest: m.At, Host: r.Host, RepliedAt: r.LastFailed, Error: r.Error}
		if r.Reply.Text != "" || r.Reply.Code != 0 {
			entry.Reply = r.Reply.Text
			if r.Reply.Code != 0 {
				entry.Reply = r.Reply.String()
			}
		}
		if m.Held || m.Suspended || r.Phase == state.Held {
			entry.Held = 1
		} else if r.Phase == state.Pending {
			entry.NextAttempt = r.Due
		}
		if entry.Held == 0 && r.Error != event.ErrorNone {
			entry.Deferred = 1
		}
		if b := domains[entry.Domain]; b != nil {
			b.add(&entry)
		} else {
			domains[entry.Domain] = &entry
		}
	}
}

// Backlog returns the domains that have queued recipients, largest first. asOf is the time of the oldest scan
// used, which can be some time ago for a large queue. missing describes the shards that failed or had no
// leader.
func (client *Client) Backlog(ctx context.Context) (domains []Backlog, asOf time.Time, missing []string, err error) {
	shards, err := client.shards()
	if err != nil {
		return nil, asOf, nil, err
	}
	responses, missing := queryBestEffort(ctx, client, shards, callBacklog, client.serveBacklog, func(shard uint16) countRequest { return countRequest{shard} })
	sums := map[string]*Backlog{}
	for _, l := range responses {
		if !l.AsOf.IsZero() && (asOf.IsZero() || l.AsOf.Before(asOf)) {
			asOf = l.AsOf
		}
		for _, entry := range l.Domains { // a copy, because the shard's response is cached
			if sum := sums[entry.Domain]; sum != nil {
				sum.add(&entry)
			} else {
				sums[entry.Domain] = &entry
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
