package query

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"quorumta/internal/rpc"
	"quorumta/mail"
	"quorumta/queue/state"
	"quorumta/queue/summary"
)

const (
	callList  rpc.Method[listRequest, listResponse]    = "queue.list"
	callCount rpc.Method[countRequest, *countResponse] = "queue.count"
	// maxListed, maxRecipients and maxScanned limit one response from a shard.
	maxListed     = 1000
	maxRecipients = 20000
	maxScanned    = 5000
	// minRequested is the fewest messages that a shard is asked for, unless the page needs fewer. It lets a short page
	// complete in one round.
	minRequested = 100
)

// Page is one page of a list.
type Page struct {
	Messages []*state.Message
	// Cursor requests the next page. It is empty on the last page.
	Cursor string
	// Stale lists the shards for which a replica other than the leader responded.
	Stale []uint16
}

// ShardPage is one page of a list of a single shard.
type ShardPage struct {
	Shard    uint16
	Messages []*state.Message
	// Until is the last ID that the page covers. More is set if there are queued messages after it.
	Until mail.MessageID
	More  bool
	// Stale is set if a replica other than the leader responded.
	Stale bool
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
	name, _ := summary.QueuedState(m, false, now)
	if name == summary.Sending {
		return "in_flight"
	}
	return string(name)
}

// listRequest asks a shard for the selected messages whose ID is greater than After.
type listRequest struct {
	Shard     uint16         `json:"shard"`
	Selection Selection      `json:"selection"`
	After     mail.MessageID `json:"after"`
	Limit     int            `json:"limit"`
	// Binary asks for listResponse.Encoded.
	Binary bool `json:"binary,omitempty"`
}

func (l listRequest) shardID() uint16 { return l.Shard }

// listResponse holds all selected messages up to and including Until. More is set if there are queued messages
// after that.
type listResponse struct {
	Messages []*state.Message `json:"messages"`
	Until    mail.MessageID   `json:"until"`
	More     bool             `json:"more"`
	// Unlocated is as in ShardPage.
	Unlocated bool `json:"unlocated,omitempty"`
	// Encoded replaces Messages on the wire, where JSON would cost more than reading them. See state.EncodeMessages.
	Encoded []byte `json:"encoded,omitempty"`
}

// serveList returns one page of selected messages from this node's replica.
func (client *Client) serveList(ctx context.Context, req listRequest) (listResponse, error) {
	var response listResponse
	now := client.o.Now()
	var unlocated atomic.Bool
	bound, err := client.withHops(ctx, req.Selection.Query, &unlocated)
	if err != nil {
		return response, err
	}
	req.Selection.Query = bound
	matches, err := client.compile(req.Selection, now)
	if err != nil {
		return response, err
	}
	limit := min(max(req.Limit, 1), maxListed)
	scanned := 0
	recipients := 0
	viewErr := client.o.Replicas.View(req.Shard, func(r state.Reader) {
		state.EachMessage(r, req.After, func(m *state.Message) bool {
			full := scanned == maxScanned || len(response.Messages) == limit || recipients > maxRecipients
			if full || client.isScanOverdue(now, scanned) || ctx.Err() != nil {
				response.More = true
				return false
			}
			scanned++
			response.Until = m.Accepted.ID
			var selected bool
			selected, err = matches(m, historyIn(r, m.Accepted.ID))
			if selected {
				response.Messages = append(response.Messages, m)
				recipients += len(m.Recipients)
			}
			return err == nil
		})
	})
	response.Unlocated = unlocated.Load()
	return response, errors.Join(viewErr, err, ctx.Err())
}

// serveRemoteList is serveList for another node.
func (client *Client) serveRemoteList(ctx context.Context, req listRequest) (listResponse, error) {
	l, err := client.serveList(ctx, req)
	if req.Binary {
		l.Encoded = state.EncodeMessages(l.Messages)
		l.Messages = nil
	}
	return l, err
}

// isScanOverdue reports whether a scan has exceeded maxScanTime. A scan always covers at least one message, so that
// paging makes progress.
func (client *Client) isScanOverdue(start time.Time, scanned int) bool {
	return scanned > 0 && client.o.Now().Sub(start) >= maxScanTime
}

// ListShards returns the next page of each shard in after, which holds the last ID that has been covered, or "" for the
// first page. A nil map stands for the first page of all shards. The pages are in shard order.
func (client *Client) ListShards(ctx context.Context, s Selection, after map[uint16]mail.MessageID, limit int) ([]ShardPage, error) {
	shards := slices.Collect(maps.Keys(after))
	if after == nil {
		var err error
		shards, err = client.shardsToList(s)
		if err != nil {
			return nil, err
		}
	}
	pages := make([]ShardPage, len(shards))
	errs := make([]error, len(shards))
	var wg sync.WaitGroup
	for i, shard := range slices.Sorted(slices.Values(shards)) {
		req := listRequest{Shard: shard, Selection: s, After: after[shard], Limit: limit, Binary: true}
		wg.Go(func() { pages[i], errs[i] = client.listShard(ctx, req) })
	}
	wg.Wait()
	return pages, errors.Join(errs...)
}

// shardsToList returns all shards, or an error if s is invalid.
func (client *Client) shardsToList(s Selection) ([]uint16, error) {
	if _, err := client.compile(s, client.o.Now()); err != nil {
		return nil, err
	}
	return client.shards()
}

// listShard fetches one page from a shard's leader.
func (client *Client) listShard(ctx context.Context, req listRequest) (ShardPage, error) {
	l, stale, err := queryLeader(ctx, client, req.Shard, methodFor(req.Selection.Query, callList), client.serveList, req)
	if err == nil && len(l.Encoded) > 0 {
		l.Messages, err = state.DecodeMessages(l.Encoded)
		if err != nil {
			err = fmt.Errorf("cannot decode the messages of shard %d: %w", req.Shard, err)
		}
	}
	return ShardPage{Shard: req.Shard, Messages: l.Messages, Until: l.Until, More: l.More, Stale: stale, Unlocated: l.Unlocated}, err
}

// List returns up to limit selected messages after the cursor, in ID order. Each shard is asked for its share of the
// page, and asked again when that has been used.
func (client *Client) List(ctx context.Context, s Selection, cursor string, limit int) (Page, error) {
	limit = min(max(limit, 1), maxListed)
	var page Page
	shards, err := client.shardsToList(s)
	if err != nil {
		return page, err
	}
	unread := map[uint16]*ShardPage{}
	for _, shard := range shards {
		unread[shard] = &ShardPage{Shard: shard, Until: mail.MessageID(cursor), More: true}
	}
	for {
		if err := client.refill(ctx, s, unread, limit-len(page.Messages), &page); err != nil {
			return page, err
		}
		covered, horizon := takeCovered(unread)
		page.Messages = append(page.Messages, covered...)
		page.Cursor = string(horizon)
		if len(page.Messages) > limit {
			page.Messages = page.Messages[:limit]
			page.Cursor = string(page.Messages[limit-1].Accepted.ID)
		}
		if len(page.Messages) == limit || horizon == "" {
			return page, nil
		}
	}
}

// refill replaces the exhausted pages in unread, of which there must be one, with their successors. Together these
// hold about the needed number of messages. It adds the shards that responded without a leader to page.Stale.
func (client *Client) refill(ctx context.Context, s Selection, unread map[uint16]*ShardPage, needed int, page *Page) error {
	after := map[uint16]mail.MessageID{}
	for shard, p := range unread {
		if p.More && len(p.Messages) == 0 {
			after[shard] = p.Until
		}
	}
	share := (needed + len(after) - 1) / len(after)
	pages, err := client.ListShards(ctx, s, after, max(share, min(needed, minRequested)))
	if err != nil {
		return err
	}
	for _, p := range pages {
		unread[p.Shard] = &p
		if p.Stale && !slices.Contains(page.Stale, p.Shard) {
			page.Stale = append(page.Stale, p.Shard)
		}
	}
	return nil
}

// takeCovered removes and returns the messages up to the highest ID that all shards have covered, in ID order. horizon
// is that ID, or "" if nothing is left.
func takeCovered(unread map[uint16]*ShardPage) (covered []*state.Message, horizon mail.MessageID) {
	for _, p := range unread {
		if p.More && (horizon == "" || p.Until < horizon) {
			horizon = p.Until
		}
	}
	for _, p := range unread {
		n := 0
		for n < len(p.Messages) && (horizon == "" || p.Messages[n].Accepted.ID <= horizon) {
			n++
		}
		covered = append(covered, p.Messages[:n]...)
		p.Messages = p.Messages[n:]
	}
	slices.SortFunc(covered, func(a, b *state.Message) int { return cmp.Compare(a.Accepted.ID, b.Accepted.ID) })
	return covered, horizon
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
func (client *Client) serveCount(_ context.Context, req countRequest) (*countResponse, error) {
	var c countResponse
	err := client.o.Replicas.View(req.Shard, func(r state.Reader) {
		n := state.ReadCounts(r)
		c.Total = n.Messages
		c.InFlight = n.InFlight
		c.Held, c.Restored = state.CountHeld(r)
		if n.Held > 0 {
			c.Restored += client.countImported(req.Shard, r)
		}
		if reason, ok := state.ReadSuspension(r); ok {
			c.Suspended = []Suspension{{Shard: req.Shard, At: reason.At, By: reason.By, Backup: reason.Backup}}
		}
		c.Due = client.CountDue(req.Shard, r, client.o.Now())
		// A message with one recipient in flight and another due counts as both. The remainder is deferred.
		c.Deferred = c.Total - min(c.Total, c.Held+c.InFlight+c.Due)
		c.Last = state.LastTimestamp(r)
	})
	if err != nil {
		return nil, err
	}
	return &c, nil
}

// countImported returns the number of imported messages to add to a shard's suspended ones.
func (client *Client) countImported(shard uint16, r state.Reader) uint64 {
	if client.o.CountImported != nil {
		return client.o.CountImported(shard, r)
	}
	_, n := state.CountImported(r)
	return n
}

// Count returns the number of queued messages in all shards, by state.
func (client *Client) Count(ctx context.Context) (Totals, error) {
	var t Totals
	responses, staleShards, err := queryAllShards(ctx, client, callCount, client.serveCount, func(shard uint16) countRequest { return countRequest{shard} })
	t.Stale = staleShards
	t.Shards = map[uint16]uint64{}
	shards := client.o.Leaders.Shards()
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
