package query

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"quorumta/internal/rpc"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
	"quorumta/queue/state/keys"
)

const (
	callHistories rpc.Method[historiesRequest, historiesResponse] = "queue.past"
	// historyPageSize is how many messages a scan reads from each day, and from the queue, for one response.
	historyPageSize = 1000
	// lastID sorts after all message IDs.
	lastID mail.MessageID = "~"
	// idSkew is how far the timestamp in an ID may be ahead of the acceptance time, since the two come from
	// different nodes' clocks.
	idSkew = time.Minute
)

// History holds all records of a message. The first is an Accepted event.
type History struct {
	Records []state.Record
	// Queued is set while the message is queued.
	Queued bool
}

// Accepted returns the event of the first record.
func (h *History) Accepted() *event.Accepted { return h.Records[0].Event.(*event.Accepted) }

// until returns a function that returns the records up to and including the given time.
func (h *History) until(at time.Time) func() []state.Record {
	return func() []state.Record {
		return slices.DeleteFunc(slices.Clone(h.Records), func(r state.Record) bool { return r.At.After(at) })
	}
}

// Span selects a range of messages, both queued and completed.
type Span struct {
	// From is the inclusive lower bound and Before the exclusive upper bound. An empty ID means no bound.
	From   mail.MessageID `json:"from,omitempty"`
	Before mail.MessageID `json:"before,omitempty"`
	// Since excludes completed messages whose last record is older.
	Since time.Time `json:"since,omitzero"`
}

// FirstID returns an ID that sorts after all IDs generated before t, and not after any generated later.
func FirstID(t time.Time) mail.MessageID { return mail.NewMessageID(t, 0, [5]byte{}) }

// scanHistories returns the first page of histories in s, in ID order. next is the From of the following page, or "" if
// there is none.
func scanHistories(r state.Reader, s Span) (found []History, next mail.MessageID) {
	type entry struct {
		id mail.MessageID
		History
	}
	var entries []entry
	end := s.Before
	first := keys.DayOf(s.Since)
	if end == "" {
		end = lastID
	}
	if s.From != "" {
		first = max(first, keys.DayOf(s.From.Time()))
	}
	// The lowest IDs may be in any day or among the queued messages. Each full page lowers the bound for the
	// remaining scans.
	scanned := 0
	hasSpace := func(id mail.MessageID) bool {
		scanned++
		if scanned > historyPageSize {
			end = id
			next = id
		}
		return scanned <= historyPageSize
	}
	for _, day := range state.HistoryDays(r) {
		scanned = 0
		if day < first {
			continue
		}
		state.EachCompleted(r, day, s.From, end, func(p state.CompletedMessage) bool {
			more := hasSpace(p.ID)
			if more && (s.Since.IsZero() || !p.LastRecordAt().Before(s.Since)) {
				entries = append(entries, entry{p.ID, History{Records: p.History()}})
			}
			return more
		})
	}
	scanned = 0
	state.EachQueuedHistory(r, s.From, end, func(records []state.Record, _ func() *state.Message) bool {
		more := hasSpace(records[0].ID)
		if more {
			entries = append(entries, entry{records[0].ID, History{records, true}})
		}
		return more
	})
	slices.SortFunc(entries, func(a, b entry) int { return strings.Compare(string(a.id), string(b.id)) })
	for _, e := range entries {
		if e.id < end && isMessage(e.Records) {
			found = append(found, e.History)
		}
	}
	return found, next
}

// isMessage reports whether records belong to an accepted message rather than an abandoned ID.
func isMessage(records []state.Record) bool {
	return len(records) > 0 && records[0].Event.Kind() == event.KindAccepted
}

// historiesRequest asks a replica for the first page of a span.
type historiesRequest struct {
	Shard uint16 `json:"shard"`
	Span
}

// historiesResponse holds a page of histories and the start of the next page.
type historiesResponse struct {
	Histories []History      `json:"histories"`
	Next      mail.MessageID `json:"next,omitempty"`
}

// serveHistories returns the first page of a span from this node's replica.
func (client *Client) serveHistories(_ context.Context, req historiesRequest) (p historiesResponse, err error) {
	err = client.o.Replicas.View(req.Shard, func(r state.Reader) { p.Histories, p.Next = scanHistories(r, req.Span) })
	return p, err
}

// encodedHistory is the RPC form of a History. Each record is encoded by encodeRecord.
type encodedHistory struct {
	Records [][]byte `json:"records"`
	Queued  bool     `json:"open,omitempty"`
}

// MarshalJSON implements json.Marshaler.
func (h History) MarshalJSON() ([]byte, error) {
	e := encodedHistory{Queued: h.Queued}
	for _, r := range h.Records {
		e.Records = append(e.Records, encodeRecord(r))
	}
	return json.Marshal(e)
}

// UnmarshalJSON implements json.Unmarshaler.
func (h *History) UnmarshalJSON(text []byte) error {
	var e encodedHistory
	err := json.Unmarshal(text, &e)
	*h = History{Records: make([]state.Record, len(e.Records)), Queued: e.Queued}
	for i := 0; i < len(e.Records) && err == nil; i++ {
		h.Records[i], err = decodeRecord(e.Records[i])
	}
	if err == nil && !isMessage(h.Records) {
		err = errors.New("the message's history is invalid: the first event must record that the message was accepted")
	}
	return err
}

// queryReplica queries this node's replica of a shard or, if it has none, the other nodes, starting with the
// leader.
func queryReplica[Q, R any](
	ctx context.Context, client *Client, shard uint16, method rpc.Method[Q, R], local func(context.Context, Q) (R, error), req Q,
) (r R, err error) {
	r, err = local(ctx, req)
	if err == nil || client.hasReplica(shard) {
		return r, err
	}
	for _, node := range client.o.Members.Holders(shard) {
		r, err = queryNode[Q, R](ctx, client, node, method, req)
		if err == nil {
			return r, nil
		}
	}
	return r, fmt.Errorf("shard %d: %w (last error: %w)", shard, ErrNoReplica, err)
}

// ErrStopScan can be returned by the callback of Histories to stop early without an error.
var ErrStopScan = errors.New("the scan of the message history was stopped early")

// EachHistory calls f for each message in s, in ID order. It prefers local replicas, and holds no snapshot
// between pages. stale lists the shards whose newest records may be missing.
func (client *Client) EachHistory(ctx context.Context, s Span, f func(*History) error) (stale []uint16, err error) {
	shards, err := client.shards()
	if err != nil {
		return nil, err
	}
	for _, shard := range shards {
		if client.hasReplica(shard) && !client.catchUp(ctx, shard) {
			stale = append(stale, shard)
		}
	}
	return stale, mergeHistories(ctx, shards, s, f, func(req historiesRequest) (historiesResponse, error) {
		return queryReplica(ctx, client, req.Shard, callHistories, client.serveHistories, req)
	})
}

// EachAvailableHistory is like Histories, but reads from the leaders and continues without a shard that does not
// respond. missing describes each shard that failed or responded without a leader.
func (client *Client) EachAvailableHistory(ctx context.Context, s Span, f func(*History) error) (missing []string, err error) {
	shards, err := client.shards()
	if err != nil {
		return nil, err
	}
	err = mergeHistories(ctx, shards, s, f, func(req historiesRequest) (historiesResponse, error) {
		if req.Before != "" { // IDs that were generated before a clock correction are ahead of the time
			req.Before = max(req.Before, FirstID(client.timeline(req.Shard).ToStamp(req.Before.Time())))
		}
		page, stale, err := queryLeader(ctx, client, req.Shard, callHistories, client.serveHistories, req)
		if gap := describeGap(req.Shard, stale, err); gap != "" && !slices.Contains(missing, gap) {
			missing = append(missing, gap)
		}
		if err != nil {
			return historiesResponse{}, nil
		}
		return page, nil
	})
	return missing, err
}

// mergeHistories calls f for each message in s, in ID order. fetch returns a page of one shard.
func mergeHistories(ctx context.Context, shards []uint16, s Span, f func(*History) error, fetch func(historiesRequest) (historiesResponse, error)) (err error) {
	pages := make([]historiesResponse, len(shards))
	fill := func(i int, from mail.MessageID) (err error) {
		for req := (historiesRequest{shards[i], Span{from, s.Before, s.Since}}); ; req.From = pages[i].Next {
			pages[i], err = fetch(req)
			err = errors.Join(err, ctx.Err())
			if err != nil || len(pages[i].Histories) > 0 || pages[i].Next == "" {
				return err
			}
		}
	}
	for i := range shards {
		if err := fill(i, s.From); err != nil {
			return err
		}
	}
	for err == nil {
		lowest := -1
		for i := range pages {
			if list := pages[i].Histories; len(list) > 0 && (lowest < 0 || list[0].Records[0].ID < pages[lowest].Histories[0].Records[0].ID) {
				lowest = i
			}
		}
		if lowest < 0 {
			break
		}
		p := &pages[lowest]
		err = f(&p.Histories[0])
		p.Histories = p.Histories[1:]
		if err == nil && len(p.Histories) == 0 && p.Next != "" {
			err = fill(lowest, p.Next)
		}
	}
	if err == ErrStopScan { // f has ended the scan early
		return nil
	}
	return err
}

// PastState is the state of a message at a past time, along with its complete history.
type PastState struct {
	*state.Message
	Records []state.Record
}

// ListAt returns the selected messages that were queued at the given time, in ID order after the cursor. Only
// Cursor and Stale are set in page.
func (client *Client) ListAt(ctx context.Context, at time.Time, s Selection, cursor string, limit int) (list []PastState, page Page, err error) {
	matches, err := client.compile(s, at)
	if err != nil {
		return nil, page, err
	}
	span := Span{From: mail.MessageID(cursor), Before: FirstID(at.Add(idSkew)), Since: at}
	recipients := 0
	page.Stale, err = client.EachHistory(ctx, span, func(h *History) error {
		m, queued := state.MessageAt(h.Records, at)
		if !queued || m.Accepted.ID == span.From {
			return nil
		}
		if selected, err := matches(m, h.until(at)); err != nil || !selected {
			return err
		}
		if len(list) == limit || recipients > maxRecipients {
			page.Cursor = string(list[len(list)-1].Accepted.ID)
			return ErrStopScan
		}
		list = append(list, PastState{m, h.Records})
		recipients += len(m.Recipients)
		return nil
	})
	return list, page, err
}
