package query

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"quorumta/internal/rpc"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

const callShow rpc.Method[showRequest, showResponse] = "queue.show"

// showRequest asks for one message.
type showRequest struct {
	ID mail.MessageID `json:"id"`
	// HistoryOnly omits the queued message.
	HistoryOnly bool `json:"history_only,omitempty"`
	// Others asks for the histories of further messages of the shard.
	Others []mail.MessageID `json:"others,omitempty"`
	// Binary allows showResponse.Encoded.
	Binary bool `json:"binary,omitempty"`
}

func (s showRequest) shardID() uint16 { return s.ID.Shard() }

// showResponse holds a message and its history. Each record is encoded by encodeRecord.
type showResponse struct {
	Message *state.Message `json:"message"`
	History [][]byte       `json:"history"`
	// Others holds the histories of as many of showRequest.Others as fit, from the first on.
	Others [][][]byte `json:"others,omitempty"`
	// Encoded replaces a Message with more than maxPlainRecipients, whose JSON would be ten times as large. See
	// state.EncodeMessages.
	Encoded []byte `json:"encoded,omitempty"`
}

// maxPlainRecipients is the number of recipients up to which a message is sent as JSON.
const maxPlainRecipients = 100

// serveShow reads a message and its history from this node's replica.
func (client *Client) serveShow(_ context.Context, req showRequest) (showResponse, error) {
	var s showResponse
	size := 0
	read := func(r state.Reader, id mail.MessageID) (rows [][]byte) {
		records, _ := state.History(r, id)
		for _, rec := range records {
			row := encodeRecord(rec)
			rows = append(rows, row)
			size += len(row)
		}
		return rows
	}
	err := client.o.Replicas.View(req.ID.Shard(), func(r state.Reader) {
		if !req.HistoryOnly {
			s.Message, _ = state.Load(r, req.ID)
		}
		s.History = read(r, req.ID)
		for i := 0; i < len(req.Others) && size < maxChunkBytes; i++ {
			s.Others = append(s.Others, read(r, req.Others[i]))
		}
	})
	if req.Binary && s.Message != nil && len(s.Message.Recipients) > maxPlainRecipients {
		s.Encoded = state.EncodeMessages([]*state.Message{s.Message})
		s.Message = nil
	}
	return s, err
}

// Show returns a message and its history. The message is nil once it has completed, and both are nil or empty
// if the ID is unknown. stale is set if the leader did not respond, in which case the message may exist anyway.
func (client *Client) Show(ctx context.Context, id mail.MessageID) (m *state.Message, records []state.Record, stale bool, err error) {
	return client.show(ctx, showRequest{ID: id})
}

// QueuedMessage returns a queued message, or nil. stale is set if the leader did not respond.
func (client *Client) QueuedMessage(ctx context.Context, id mail.MessageID) (m *state.Message, stale bool, err error) {
	m, _, stale, err = client.show(ctx, showRequest{ID: id})
	return m, stale, err
}

// History returns a message's records. stale is set if the leader did not respond, in which case some or all
// records may be missing.
func (client *Client) History(ctx context.Context, id mail.MessageID) (records []state.Record, stale bool, err error) {
	_, records, stale, err = client.show(ctx, showRequest{ID: id, HistoryOnly: true})
	return records, stale, err
}

// show implements Show and History. The bool reports whether the result is stale.
func (client *Client) show(ctx context.Context, req showRequest) (*state.Message, []state.Record, bool, error) {
	req.Binary = true
	s, stale, err := queryLeader(ctx, client, req.shardID(), callShow, client.serveShow, req)
	if err != nil {
		return nil, nil, stale, fmt.Errorf("cannot show %s: %w", req.ID, err)
	}
	records, err := decodeRecords(s.History)
	if err != nil {
		return nil, nil, stale, fmt.Errorf("cannot show %s: %w", req.ID, err)
	}
	decoded, err := state.DecodeMessages(s.Encoded)
	if err != nil {
		return nil, nil, stale, fmt.Errorf("cannot show %s: %w", req.ID, err)
	}
	if len(decoded) > 0 {
		s.Message = decoded[0]
	}
	return s.Message, records, stale, nil
}

// HistoriesOf returns the records of each message, or none if its ID is unknown. The messages of a shard share
// requests. It returns ErrIncomplete if a message is missing from a replica that may be out of date.
func (client *Client) HistoriesOf(ctx context.Context, ids []mail.MessageID) ([][]state.Record, error) {
	byShard := map[uint16][]mail.MessageID{}
	for _, id := range ids {
		byShard[id.Shard()] = append(byShard[id.Shard()], id)
	}
	var mu sync.Mutex // guards found and failure
	found := map[mail.MessageID][]state.Record{}
	var failure error
	var wg sync.WaitGroup
	for _, shardIDs := range byShard {
		wg.Go(func() {
			histories, err := client.shardHistories(ctx, shardIDs)
			mu.Lock()
			defer mu.Unlock()
			failure = errors.Join(failure, err)
			for i, records := range histories {
				found[shardIDs[i]] = records
			}
		})
	}
	wg.Wait()
	histories := make([][]state.Record, len(ids))
	for i, id := range ids {
		histories[i] = found[id]
	}
	return histories, failure
}

// shardHistories is HistoriesOf for the messages of one shard.
func (client *Client) shardHistories(ctx context.Context, ids []mail.MessageID) (histories [][]state.Record, err error) {
	for len(histories) < len(ids) {
		remaining := ids[len(histories):]
		req := showRequest{ID: remaining[0], HistoryOnly: true, Others: remaining[1:]}
		s, stale, err := queryLeader(ctx, client, req.shardID(), callShow, client.serveShow, req)
		if err != nil {
			return nil, fmt.Errorf("cannot show %s: %w", req.ID, err)
		}
		for _, rows := range slices.Insert(s.Others, 0, s.History) {
			records, err := decodeRecords(rows)
			if err == nil && stale && len(records) == 0 {
				err = ErrIncomplete
			}
			if err != nil {
				return nil, fmt.Errorf("cannot show %s: %w", ids[len(histories)], err)
			}
			histories = append(histories, records)
		}
	}
	return histories, nil
}

// decodeRecords applies decodeRecord to each row.
func decodeRecords(rows [][]byte) (records []state.Record, err error) {
	records = make([]state.Record, len(rows))
	for i, row := range rows {
		records[i], err = decodeRecord(row)
		if err != nil {
			return nil, err
		}
	}
	return records, nil
}

// encodeRecord encodes r as a log entry with a single event.
func encodeRecord(r state.Record) []byte {
	g := event.Group{ID: r.ID, At: r.At, Events: []event.Event{r.Event}}
	return event.Encode(event.Entry{Term: r.Term, Groups: []event.Group{g}})
}

// decodeRecord is the inverse of encodeRecord.
func decodeRecord(b []byte) (state.Record, error) {
	e, err := event.Decode(b)
	if err != nil {
		return state.Record{}, err
	}
	if len(e.Groups) != 1 || len(e.Groups[0].Events) != 1 {
		return state.Record{}, errors.New("the message history is damaged: an entry does not contain exactly one event")
	}
	g := e.Groups[0]
	return state.Record{ID: g.ID, At: g.At, Term: e.Term, Event: g.Events[0]}, nil
}
