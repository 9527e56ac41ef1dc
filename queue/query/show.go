package query

import (
	"context"
	"errors"
	"fmt"

	"quorumta/internal/system/rpc"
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
}

func (s showRequest) shardID() uint16 { return s.ID.Shard() }

// showResponse holds a message and its history. Each record is encoded by encodeRecord.
type showResponse struct {
	Message *state.Message `json:"message"`
	History [][]byte       `json:"history"`
}

// serveShow reads a message and its history from this node's replica.
func (qc *Client) serveShow(_ context.Context, req showRequest) (showResponse, error) {
	var s showResponse
	err := qc.o.Replicas.View(req.ID.Shard(), func(r state.Reader) {
		if !req.HistoryOnly {
			s.Message, _ = state.Load(r, req.ID)
		}
		records, _ := state.History(r, req.ID)
		for _, rec := range records {
			s.History = append(s.History, encodeRecord(rec))
		}
	})
	return s, err
}

// Show returns a message and its history. The message is nil once it has completed, and both are nil or empty
// if the ID is unknown.
func (qc *Client) Show(ctx context.Context, id mail.MessageID) (*state.Message, []state.Record, error) {
	m, records, _, err := qc.show(ctx, showRequest{ID: id})
	return m, records, err
}

// Queued returns a queued message, or nil. stale is set if the leader did not respond.
func (qc *Client) Queued(ctx context.Context, id mail.MessageID) (m *state.Message, stale bool, err error) {
	m, _, stale, err = qc.show(ctx, showRequest{ID: id})
	return m, stale, err
}

// History returns a message's records. stale is set if the leader did not respond, in which case some or all
// records may be missing.
func (qc *Client) History(ctx context.Context, id mail.MessageID) (records []state.Record, stale bool, err error) {
	_, records, stale, err = qc.show(ctx, showRequest{ID: id, HistoryOnly: true})
	return records, stale, err
}

// show implements Show and History. The bool reports whether the result is stale.
func (qc *Client) show(ctx context.Context, req showRequest) (*state.Message, []state.Record, bool, error) {
	s, stale, err := queryLeader(ctx, qc, req.shardID(), callShow, qc.serveShow, req)
	if err != nil {
		return nil, nil, stale, fmt.Errorf("cannot show %s: %w", req.ID, err)
	}
	records := make([]state.Record, len(s.History))
	for i, b := range s.History {
		records[i], err = decodeRecord(b)
		if err != nil {
			return nil, nil, stale, fmt.Errorf("cannot show %s: %w", req.ID, err)
		}
	}
	return s.Message, records, stale, nil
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
