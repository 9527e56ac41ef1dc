package query

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
	"quorumta/queue/state/keys"
)

const (
	callPast = "queue.past"
	// pastPage is how many messages a shard goes through for one answer.
	pastPage = 1000
	// lastID is above all ids.
	lastID mail.MessageID = "~"
	// idSkew is how much later an id may say that it was drawn than its message was accepted: the clocks
	// are those of two nodes.
	idSkew = time.Minute
)

// History is all that is on record of a message. Its first record is an Accepted.
type History struct {
	Records []state.Record
	// Open: it has not ended.
	Open bool
}

// Accepted is the first record.
func (h *History) Accepted() *event.Accepted { return h.Records[0].Event.(*event.Accepted) }

// Span chooses messages, open ones and those that have ended.
type Span struct {
	// From is the least id, and Before is above the greatest; "" does not narrow it.
	From   mail.MessageID `json:"from,omitempty"`
	Before mail.MessageID `json:"before,omitempty"`
	// Since leaves out messages that had ended, and of which nothing is on record from then on.
	Since time.Time `json:"since,omitzero"`
}

// FirstID is below the ids that are drawn from a time on, and above all earlier ones.
func FirstID(t time.Time) mail.MessageID { return mail.NewMessageID(t, 0, [5]byte{}) }

// scan reads the first messages of a span, in order of id. next is the From of the rest; "" where there
// is none.
func scan(r state.Reader, s Span) (found []History, next mail.MessageID) {
	type entry struct {
		id mail.MessageID
		History
	}
	var entries []entry
	end, first := s.Before, keys.DayOf(s.Since)
	if end == "" {
		end = lastID
	}
	if s.From != "" {
		first = max(first, keys.DayOf(s.From.Time()))
	}
	// Each day, and the open messages, may have the first ids. What one has had narrows the look at the others.
	seen := 0
	room := func(id mail.MessageID) bool {
		if seen++; seen > pastPage {
			end, next = id, id
		}
		return seen <= pastPage
	}
	for _, day := range state.Days(r) {
		if seen = 0; day < first {
			continue
		}
		state.Ended(r, day, s.From, end, func(p state.Past) bool {
			more := room(p.ID)
			if more && (s.Since.IsZero() || !p.Last().Before(s.Since)) {
				entries = append(entries, entry{p.ID, History{Records: p.History()}})
			}
			return more
		})
	}
	seen = 0
	state.OpenFrom(r, s.From, end, func(id mail.MessageID) bool {
		more := room(id)
		if more {
			records, _ := state.History(r, id)
			entries = append(entries, entry{id, History{records, true}})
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

// isMessage reports whether a history is that of a message, and not of an id that was abandoned.
func isMessage(records []state.Record) bool {
	return len(records) > 0 && records[0].Event.Kind() == event.KindAccepted
}

// pastAsk asks a replica for the first messages of a span.
type pastAsk struct {
	Shard uint16 `json:"shard"`
	Span
}

// pastAnswer has them, and where the rest begins.
type pastAnswer struct {
	Histories []History      `json:"histories"`
	Next      mail.MessageID `json:"next,omitempty"`
}

func (a *Asker) servePast(_ context.Context, ask pastAsk) (p pastAnswer, err error) {
	err = a.o.Replicas.View(ask.Shard, func(r state.Reader) { p.Histories, p.Next = scan(r, ask.Span) })
	return p, err
}

// encodedHistory is a History in calls between nodes: each record is in the encoding of events.
type encodedHistory struct {
	Records [][]byte `json:"records"`
	Open    bool     `json:"open,omitempty"`
}

// MarshalJSON implements json.Marshaler.
func (h History) MarshalJSON() ([]byte, error) {
	e := encodedHistory{Open: h.Open}
	for _, r := range h.Records {
		e.Records = append(e.Records, encodeRecord(r))
	}
	return json.Marshal(e)
}

// UnmarshalJSON implements json.Unmarshaler.
func (h *History) UnmarshalJSON(text []byte) error {
	var e encodedHistory
	err := json.Unmarshal(text, &e)
	*h = History{Records: make([]state.Record, len(e.Records)), Open: e.Open}
	for i := 0; i < len(e.Records) && err == nil; i++ {
		h.Records[i], err = decodeRecord(e.Records[i])
	}
	if err == nil && !isMessage(h.Records) {
		err = errors.New("invalid history: the first record is not an accepted event")
	}
	return err
}

// atReplica asks this node's replica of a shard or, where it has none, that of another node.
func atReplica[Q, R any](ctx context.Context, a *Asker, shard uint16, method string, local func(context.Context, Q) (R, error), ask Q) (r R, err error) {
	if r, err = local(ctx, ask); err == nil || a.here(shard) {
		return r, err
	}
	nodes := a.o.Members.Others()
	if leader := a.o.Leaders.Leader(shard); slices.Contains(nodes, leader) {
		nodes = append([]string{leader}, nodes...)
	}
	for _, node := range nodes {
		if r, err = askNode[Q, R](ctx, a, node, method, ask); err == nil {
			return r, nil
		}
	}
	return r, fmt.Errorf("%w: shard %d: %w", ErrNoReplica, shard, err)
}

// ErrEnough is what ends Histories early, without an error.
var ErrEnough = errors.New("enough")

// Histories calls f for the messages of a span, in order of id. It reads this node's replicas where it has
// them, and keeps none open between two pages. stale are shards whose newest records may be missing.
func (a *Asker) Histories(ctx context.Context, s Span, f func(*History) error) (stale []uint16, err error) {
	shards, err := a.shards()
	if err != nil {
		return nil, err
	}
	pages := make([]pastAnswer, len(shards))
	fill := func(i int, from mail.MessageID) (err error) {
		for ask := (pastAsk{shards[i], Span{from, s.Before, s.Since}}); ; ask.From = pages[i].Next {
			pages[i], err = atReplica(ctx, a, ask.Shard, callPast, a.servePast, ask)
			if err = errors.Join(err, ctx.Err()); err != nil || len(pages[i].Histories) > 0 || pages[i].Next == "" {
				return err
			}
		}
	}
	for i, shard := range shards {
		if a.here(shard) && !a.catchUp(ctx, shard) {
			stale = append(stale, shard)
		}
		if err := fill(i, s.From); err != nil {
			return stale, err
		}
	}
	for err == nil {
		first := -1
		for i := range pages {
			if list := pages[i].Histories; len(list) > 0 && (first < 0 || list[0].Records[0].ID < pages[first].Histories[0].Records[0].ID) {
				first = i
			}
		}
		if first < 0 {
			break
		}
		p := &pages[first]
		err = f(&p.Histories[0])
		if p.Histories = p.Histories[1:]; err == nil && len(p.Histories) == 0 && p.Next != "" {
			err = fill(first, p.Next)
		}
	}
	if err == ErrEnough {
		err = nil
	}
	return stale, err
}

// Was is a message as it was at some time, and all of its history.
type Was struct {
	*state.Message
	Records []state.Record
}

// ListAt lists the chosen messages that were open at a time, in order of id, after the cursor. The page
// has no Messages of its own.
func (a *Asker) ListAt(ctx context.Context, at time.Time, s Selection, cursor string, limit int) (list []Was, page Page, err error) {
	chosen, err := a.compile(s, at)
	if err != nil {
		return nil, page, err
	}
	span, recipients := Span{From: mail.MessageID(cursor), Before: FirstID(at.Add(idSkew)), Since: at}, 0
	page.Stale, err = a.Histories(ctx, span, func(h *History) error {
		m, open := state.Then(h.Records, at)
		if !open || m.Accepted.ID == span.From {
			return nil
		}
		if take, err := chosen(m); err != nil || !take {
			return err
		}
		if len(list) == limit || recipients > mostRecipients {
			page.Cursor = string(list[len(list)-1].Accepted.ID)
			return ErrEnough
		}
		list, recipients = append(list, Was{m, h.Records}), recipients+len(m.Recipients)
		return nil
	})
	return list, page, err
}
