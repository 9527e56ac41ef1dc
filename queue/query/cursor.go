package query

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sort"
	"time"

	"quorumta/internal/rpc"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// A client that copies the history receives each record exactly once, from whichever replica responds. Log
// timestamps never decrease, so a replica has all records older than its newest timestamp, and some with that
// timestamp. A cursor is therefore a timestamp plus a list of the records already sent for that millisecond.

const (
	callSinceCursor rpc.Method[cursorRequest, cursorResponse] = "queue.news"
	// maxSent is the maximum number of messages whose records are sent for a shard's newest timestamp.
	maxSent = 1000
	// quietPeriod is how old a shard's newest timestamp must be before its records are sent. While mail is
	// flowing, cursors therefore need no list.
	quietPeriod = 500 * time.Millisecond
)

// HistoryCursor is a cursor into a shard's history. Times are Unix milliseconds.
type HistoryCursor struct {
	// All records before From have been sent. For messages with records at exactly From, Sent holds the number
	// of their records sent so far.
	From int64                  `json:"from"`
	Sent map[mail.MessageID]int `json:"sent,omitempty"`
	// Until is nonzero while a scan for the records before that time is in progress. The scan has covered the
	// IDs below Next.
	Until int64          `json:"until,omitempty"`
	Next  mail.MessageID `json:"next,omitempty"`
}

// HistoryUpdate is a message history in which Records[First:End] are new.
type HistoryUpdate struct {
	History History `json:"history"`
	First   int     `json:"first"`
	End     int     `json:"end"`
}

// cursorRequest asks a replica for the records after Cursor and, unless End is 0, before End.
type cursorRequest struct {
	Shard  uint16        `json:"shard"`
	Cursor HistoryCursor `json:"mark"`
	End    int64         `json:"end,omitempty"`
}

// cursorResponse holds new records and the cursor after them. More is set if further records may be available
// immediately.
type cursorResponse struct {
	Updates []HistoryUpdate `json:"news"`
	Cursor  HistoryCursor   `json:"mark"`
	More    bool            `json:"more,omitempty"`
}

// add appends the records of h that come after the cursor and before until, if there are any.
func (n *cursorResponse) add(h History, cursor *HistoryCursor, until int64) {
	before := func(ms int64) int {
		return sort.Search(len(h.Records), func(i int) bool { return h.Records[i].At.UnixMilli() >= ms })
	}
	first := max(before(cursor.From), cursor.Sent[h.Records[0].ID])
	end := before(until)
	if first < end {
		n.Updates = append(n.Updates, HistoryUpdate{h, first, end})
	}
}

// serveSinceCursor returns the next records after a cursor from this node's replica. A replica that is behind the
// cursor returns none.
func (client *Client) serveSinceCursor(_ context.Context, req cursorRequest) (cursorResponse, error) {
	out := cursorResponse{Cursor: req.Cursor}
	cursor := &req.Cursor
	changes := client.recentChanges.lockShard(req.Shard, client.o.Replicas.Follow)
	defer changes.mu.Unlock()
	if changes.follower == nil {
		return out, fmt.Errorf("this node has no replica of shard %d", req.Shard)
	}
	timeline := client.timeline(req.Shard)
	if req.End != 0 {
		req.End = timeline.ToStamp(time.UnixMilli(req.End)).UnixMilli()
	}
	err := client.o.Replicas.View(req.Shard, func(r state.Reader) {
		r = state.WithRawTimestamps(r) // cursors hold raw log timestamps
		last := state.LastTimestamp(r)
		until := last.UnixMilli()
		if req.End != 0 {
			until = min(until, req.End)
		}
		if last.IsZero() || until < max(cursor.From, cursor.Until) || (until == cursor.From && until == req.End) {
			return
		}
		switch {
		case cursor.Until != 0: // a scan is in progress
			out.scan(r, cursor, cursor.Until)
		case !changes.update(r):
			out.More = true
		case cursor.From < changes.sinceMillis: // the cursor is older than the tracked changes
			out.scan(r, cursor, until)
		case cursor.From < until:
			until = changes.pageEnd(cursor.From, until)
			out.read(r, cursor, changes.idsBetween(cursor.From, until), until)
			out.Cursor = HistoryCursor{From: until}
			out.More = true
		// The records with the newest timestamp are sent only once the shard is quiet.
		case client.o.Now().Sub(timeline.ToWall(last)) >= quietPeriod:
			out.addNewest(r, cursor, changes.idsBetween(cursor.From, until+1))
		default:
			out.More = req.End != 0 // a caller with an end time needs these records too
		}
	})
	for i := range out.Updates {
		h := &out.Updates[i].History
		h.Records = timeline.ConvertRecords(h.Records)
	}
	return out, err
}

// scan reads the next page of the history, adds its records before until, and advances the cursor.
func (n *cursorResponse) scan(r state.Reader, cursor *HistoryCursor, until int64) {
	found, next := scanHistories(r, Span{From: cursor.Next, Before: FirstID(time.UnixMilli(until).Add(idSkew)), Since: time.UnixMilli(cursor.From)})
	for _, h := range found {
		n.add(h, cursor, until)
	}
	n.Cursor = HistoryCursor{From: cursor.From, Sent: cursor.Sent, Until: until, Next: next}
	n.More = true
	if next == "" {
		n.Cursor = HistoryCursor{From: until}
	}
}

// read adds the new records before until of the given messages.
func (n *cursorResponse) read(r state.Reader, cursor *HistoryCursor, ids []mail.MessageID, until int64) {
	for i := 0; i < len(ids); i++ {
		records, _ := state.History(r, ids[i])
		if !isMessage(records) {
			continue
		}
		h := History{Records: records}
		n.add(h, cursor, until)
		// Removing a message also removes its journal report, with an event that was never proposed.
		removed := records[len(records)-1].Event.Kind() == event.KindRemoved
		if report := h.Accepted().JournalReport; removed && report != "" && !slices.Contains(ids, report) {
			ids = append(ids, report)
		}
	}
}

// addNewest adds the records with the shard's newest timestamp, which may still gain more records. If they
// cover more than maxSent messages, they wait until a later record exists.
func (n *cursorResponse) addNewest(r state.Reader, cursor *HistoryCursor, ids []mail.MessageID) {
	if len(ids) > maxSent {
		return
	}
	n.read(r, cursor, ids, cursor.From+1)
	n.Cursor.Sent = map[mail.MessageID]int{}
	maps.Copy(n.Cursor.Sent, cursor.Sent)
	for i := range n.Updates {
		n.Cursor.Sent[n.Updates[i].History.Records[0].ID] = n.Updates[i].End
	}
}

// HistoryUpdatePage holds the records that follow the cursors of all shards.
type HistoryUpdatePage struct {
	Updates []HistoryUpdate
	// More is set if further records may be available immediately. Unresponsive describes the shards that did not
	// respond.
	More         bool
	Unresponsive []string
}

// RecordsAfter returns the records after cursors and advances the cursors. A shard without a cursor starts at since.
// Each record is returned once, and the records of a message are in order. If end is nonzero, only earlier records are
// returned, and a shard without a cursor is reported in Unresponsive if its local replica cannot catch up with the
// leader.
func (client *Client) RecordsAfter(ctx context.Context, cursors map[uint16]HistoryCursor, since, end time.Time) (HistoryUpdatePage, error) {
	shards, err := client.shards()
	if err != nil {
		return HistoryUpdatePage{}, err
	}
	var all HistoryUpdatePage
	for _, shard := range shards {
		req := cursorRequest{Shard: shard, Cursor: HistoryCursor{From: since.UnixMilli()}}
		if m, known := cursors[shard]; known {
			req.Cursor = m
		}
		if !end.IsZero() {
			req.End = end.UnixMilli()
			if _, hasCursor := cursors[shard]; !hasCursor && client.hasReplica(shard) && !client.catchUp(ctx, shard) {
				all.Unresponsive = append(all.Unresponsive, fmt.Sprintf("shard %d: %v", shard, ErrIncomplete))
				continue
			}
		}
		response, err := queryReplica(ctx, client, shard, callSinceCursor, client.serveSinceCursor, req)
		if err != nil {
			all.Unresponsive = append(all.Unresponsive, err.Error())
			continue
		}
		cursors[shard] = response.Cursor
		all.Updates = append(all.Updates, response.Updates...)
		all.More = all.More || response.More
	}
	return all, ctx.Err()
}
