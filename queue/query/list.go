package query

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"quorumta/internal/system/rpc"
	"quorumta/mail"
	"quorumta/queue/search"
	"quorumta/queue/search/words"
	"quorumta/queue/state"
)

const (
	callList  rpc.Method[listRequest, listResponse]    = "queue.list"
	callCount rpc.Method[countRequest, *countResponse] = "queue.count"
	// maxListed, maxRecipients and maxScanned limit one response from a shard.
	maxListed     = 1000
	maxRecipients = 20000
	maxScanned    = 5000
)

// Page is one page of a list.
type Page struct {
	Messages []*state.Message
	// Cursor requests the next page. It is empty on the last page.
	Cursor string
	// Stale lists the shards for which a replica other than the leader responded.
	Stale []uint16
	// Unlocated is set if the selection names a next hop, and that of some recipient is unknown.
	Unlocated bool
}

// Totals are the counts over all shards.
type Totals struct {
	Total uint64 `json:"total"`
	// Due may be a few seconds out of date if it is very large.
	Due      uint64 `json:"due"`
	Deferred uint64 `json:"deferred"`
	Held     uint64 `json:"held"`
	InFlight uint64 `json:"in_flight"`
	// Restored counts messages restored from a backup that await release. They also count as held.
	Restored uint64 `json:"restored,omitempty"`
	// Suspended lists the shards that have such messages.
	Suspended []Suspension `json:"suspended,omitempty"`
	// Stale lists the shards for which a replica other than the leader responded. Their newest messages may be
	// missing.
	Stale []uint16 `json:"stale,omitempty"`
	// Shards holds the total of each shard.
	Shards map[uint16]uint64 `json:"-"`
}

// Suspension describes the restore from a backup that suspended a shard's messages.
type Suspension struct {
	Shard uint16 `json:"shard"`
	// At and By record when and by whom the shard was restored. Backup is the time of the backup.
	At     time.Time `json:"at"`
	By     string    `json:"by"`
	Backup time.Time `json:"backup"`
}

// State returns the state of a queued message at now: "held" (on hold or restored from a backup), "in_flight"
// (an attempt is in progress), "due" or "deferred".
func State(m *state.Message, now time.Time) string {
	name, _ := search.QueuedState(m, false, now)
	if name == words.Sending {
		return "in_flight"
	}
	return name
}

// listRequest asks a shard for the selected messages whose ID is greater than After.
type listRequest struct {
	Shard     uint16         `json:"shard"`
	Selection Selection      `json:"selection"`
	After     mail.MessageID `json:"after"`
	Limit     int            `json:"limit"`
}

func (l listRequest) shardID() uint16 { return l.Shard }

// listResponse holds all selected messages up to and including Until. More is set if there are queued messages
// after that.
type listResponse struct {
	Messages []*state.Message `json:"messages"`
	Until    mail.MessageID   `json:"until"`
	More     bool             `json:"more"`
	// Unlocated is as in Page.
	Unlocated bool `json:"unlocated,omitempty"`
}

// serveList returns one page of selected messages from this node's replica.
func (qc *Client) serveList(ctx context.Context, req listRequest) (listResponse, error) {
	var l listResponse
	now := qc.o.Now()
	var unlocated atomic.Bool
	bound, err := qc.withHops(ctx, req.Selection.Query, &unlocated)
	if err != nil {
		return l, err
	}
	req.Selection.Query = bound
	chosen, err := qc.compile(req.Selection, now)
	if err != nil {
		return l, err
	}
	limit := min(max(req.Limit, 1), maxListed)
	scanned := 0
	recipients := 0
	viewed := qc.o.Replicas.View(req.Shard, func(r state.Reader) {
		state.EachQueued(r, req.After, func(id mail.MessageID) bool {
			full := scanned == maxScanned || len(l.Messages) == limit || recipients > maxRecipients
			if full || qc.overdue(now, scanned) || ctx.Err() != nil {
				l.More = true
				return false
			}
			scanned++
			l.Until = id
			m, ok := state.Load(r, id)
			if !ok {
				return true
			}
			var take bool
			take, err = chosen(m, historyIn(r, id))
			if take {
				l.Messages = append(l.Messages, m)
				recipients += len(m.Recipients)
			}
			return err == nil
		})
	})
	l.Unlocated = unlocated.Load()
	return l, errors.Join(viewed, err, ctx.Err())
}

// overdue reports whether a scan has exceeded maxScanTime. A scan always covers at least one message, so that
// paging makes progress.
func (qc *Client) overdue(start time.Time, scanned int) bool {
	return scanned > 0 && qc.o.Now().Sub(start) >= maxScanTime
}

// List returns up to limit selected messages after the cursor, in ID order.
func (qc *Client) List(ctx context.Context, s Selection, cursor string, limit int) (Page, error) {
	limit = min(max(limit, 1), maxListed)
	var page Page
	if _, err := qc.compile(s, qc.o.Now()); err != nil {
		return page, err
	}
	for len(page.Messages) < limit {
		horizon, err := qc.listRound(ctx, s, mail.MessageID(cursor), limit, &page)
		if err != nil {
			return page, err
		}
		cursor = string(horizon)
		if cursor == "" {
			break
		}
	}
	if len(page.Messages) > limit {
		page.Messages = page.Messages[:limit]
		cursor = string(page.Messages[limit-1].Accepted.ID)
	}
	page.Cursor = cursor
	return page, nil
}

// listRound queries all shards once and appends their messages to page, up to the highest ID that all shards
// have covered. It returns that ID, or "" if nothing is left.
func (qc *Client) listRound(ctx context.Context, s Selection, after mail.MessageID, limit int, page *Page) (mail.MessageID, error) {
	responses, stale, err := queryAllShards(ctx, qc, selectionMethod(s, callList), qc.serveList, func(shard uint16) listRequest {
		return listRequest{Shard: shard, Selection: s, After: after, Limit: limit}
	})
	if err != nil {
		return "", err
	}
	var horizon mail.MessageID
	for _, l := range responses {
		page.Unlocated = page.Unlocated || l.Unlocated
		if l.More && (horizon == "" || l.Until < horizon) {
			horizon = l.Until
		}
	}
	var found []*state.Message
	for _, l := range responses {
		for _, m := range l.Messages {
			if horizon == "" || m.Accepted.ID <= horizon {
				found = append(found, m)
			}
		}
	}
	slices.SortFunc(found, func(a, b *state.Message) int {
		return strings.Compare(string(a.Accepted.ID), string(b.Accepted.ID))
	})
	page.Messages = append(page.Messages, found...)
	for _, id := range stale {
		if !slices.Contains(page.Stale, id) {
			page.Stale = append(page.Stale, id)
		}
	}
	return horizon, nil
}

// countRequest asks a shard for its counts.
type countRequest struct {
	Shard uint16 `json:"shard"`
}

func (c countRequest) shardID() uint16 { return c.Shard }

// countResponse holds one shard's counts.
type countResponse struct {
	Totals
	// Last is the shard's newest timestamp.
	Last time.Time `json:"last"`
}

// serveCount counts the queued messages in this node's replica by state.
func (qc *Client) serveCount(_ context.Context, req countRequest) (*countResponse, error) {
	var c countResponse
	err := qc.o.Replicas.View(req.Shard, func(r state.Reader) {
		n := state.Count(r)
		c.Total = n.Messages
		c.InFlight = n.InFlight
		c.Held, c.Restored = state.CountHeld(r)
		if n.Held > 0 {
			c.Restored += qc.countImported(req.Shard, r)
		}
		if reason, ok := state.Suspended(r); ok {
			c.Suspended = []Suspension{{Shard: req.Shard, At: reason.At, By: reason.By, Backup: reason.Backup}}
		}
		c.Due = qc.Due(req.Shard, r, qc.o.Now())
		// A message with one recipient in flight and another due counts as both. The remainder is deferred.
		c.Deferred = c.Total - min(c.Total, c.Held+c.InFlight+c.Due)
		c.Last = state.LastTime(r)
	})
	if err != nil {
		return nil, err
	}
	return &c, nil
}

// countImported returns the number of imported messages to add to a shard's suspended ones.
func (qc *Client) countImported(shard uint16, r state.Reader) uint64 {
	if qc.o.Imported != nil {
		return qc.o.Imported(shard, r)
	}
	_, n := state.CountImported(r)
	return n
}

// Count returns the number of queued messages in all shards, by state.
func (qc *Client) Count(ctx context.Context) (Totals, error) {
	var t Totals
	responses, stale, err := queryAllShards(ctx, qc, callCount, qc.serveCount, func(shard uint16) countRequest { return countRequest{shard} })
	t.Stale = stale
	t.Shards = map[uint16]uint64{}
	shards := qc.o.Leaders.Shards()
	for i, c := range responses {
		if c == nil { // no replica responded, so its count is unknown
			continue
		}
		t.add(c.Totals)
		if i < len(shards) {
			t.Shards[shards[i]] = c.Total
		}
	}
	return t, err
}
