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
	// version is the state that was scanned, and periods has its summaries. Only the node that scanned it knows them.
	version state.Version
	periods state.PeriodCache[[]Backlog]
}

// serveBacklog returns the backlog of this node's replica.
func (client *Client) serveBacklog(ctx context.Context, req countRequest) (backlogResponse, error) {
	return client.backlogs.get(ctx, client, req.Shard, client.scanBacklog)
}

// scanBacklog sums a shard's queued messages by recipient domain. It reads only the periods that have changed since the
// last scan.
func (client *Client) scanBacklog(ctx context.Context, shard uint16) (backlogResponse, error) {
	response := client.backlogs.previous(shard)
	err := client.o.Replicas.View(shard, func(r state.Reader) {
		if !state.VersionOf(r).IsSame(response.version) {
			response = sumBacklog(ctx, r, &response.periods)
		}
	})
	if err != nil || ctx.Err() != nil {
		return backlogResponse{}, cmp.Or(err, ctx.Err())
	}
	response.AsOf = client.o.Now()
	return response, nil
}

// sumBacklog returns the backlog of r, using the summaries in previous that are still valid.
func sumBacklog(ctx context.Context, r state.Reader, previous *state.PeriodCache[[]Backlog]) backlogResponse {
	response := backlogResponse{version: state.VersionOf(r)}
	all := backlogByDomain{}
	for period := range state.QueuedPeriods(r) {
		domains, ok := previous.Get(r, period)
		if !ok {
			sums := backlogByDomain{}
			state.EachPartInPeriod(r, period, func(m *state.Message) bool {
				sums.addMessage(m)
				return ctx.Err() == nil
			})
			domains = sums.list()
		}
		response.periods.Put(r, period, domains, len(domains))
		all.add(domains...)
	}
	response.Domains = all.list()
	return response
}

// backlogByDomain sums backlogs.
type backlogByDomain map[string]*Backlog

// add adds each entry to the total of its domain. It does not retain or modify the entries.
func (d backlogByDomain) add(entries ...Backlog) {
	for i := range entries {
		if sum := d[entries[i].Domain]; sum != nil {
			sum.add(&entries[i])
		} else {
			d[entries[i].Domain] = new(entries[i])
		}
	}
}

// list returns the totals in no particular order.
func (d backlogByDomain) list() []Backlog {
	list := make([]Backlog, 0, len(d))
	for _, b := range d {
		list = append(list, *b)
	}
	return list
}

// addMessage adds m's queued recipients to the totals of their domains.
func (d backlogByDomain) addMessage(m *state.Message) {
	for i := range m.Recipients {
		r := &m.Recipients[i]
		if !r.Phase.IsQueued() {
			continue
		}
		entry := Backlog{Domain: mail.Fold(r.Address.Domain), Recipients: 1, Oldest: m.At, Host: r.Host, RepliedAt: r.LastFailed, Error: r.Error}
		reply, _ := r.Quote()
		if r.Error == event.ErrorAuth { // the advice depends on the kind of login, which only our remark names
			reply = r.ReplyWithRemark()
		}
		entry.Reply = reply.Text
		if reply.Code != 0 {
			entry.Reply = reply.String()
		}
		if m.Held || m.Suspended || r.Phase == state.Held {
			entry.Held = 1
		} else if r.Phase == state.Pending {
			entry.NextAttempt = r.Due
		}
		if entry.Held == 0 && r.Error != event.ErrorNone {
			entry.Deferred = 1
		}
		d.add(entry)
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
	sums := backlogByDomain{}
	for _, l := range responses {
		if !l.AsOf.IsZero() && (asOf.IsZero() || l.AsOf.Before(asOf)) {
			asOf = l.AsOf
		}
		sums.add(l.Domains...)
	}
	domains = sums.list()
	slices.SortFunc(domains, func(a, b Backlog) int {
		return cmp.Or(cmp.Compare(b.Recipients, a.Recipients), cmp.Compare(a.Domain, b.Domain))
	})
	return domains, asOf, missing, nil
}
