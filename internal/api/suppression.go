package api

import (
	"context"
	"encoding/json"
	"strings"
	"time"

	"quorumta/internal/admin/api"
	"quorumta/internal/policy/providers"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
)

// A suppression is a note of the queue, so that all nodes know it: "suppressed/", the
// application, and the address as it is compared.
const suppressions = "suppressed/"

const (
	// mostSuppressed bounds what one application may have suppressed, and suppressedShare is the
	// part of all notes that applications may have together: operators need some, too.
	mostSuppressed  = 10_000
	suppressedShare = 2
	// longestWhy is how much of a host's reply is kept.
	longestWhy = 200
)

func suppressionsOf(application string) string { return suppressions + application + "/" }

func suppressionKey(application string, a mail.Address) string {
	return suppressionsOf(application) + a.Key()
}

// suppressed is the value of the note.
type suppressed struct {
	Address string `json:"address"`
	EventID string `json:"event_id,omitempty"`
}

func suppressionOf(n queue.Note) Suppression {
	var v suppressed
	_ = json.Unmarshal([]byte(n.Value), &v) // it is ours
	out := Suppression{Address: v.Address, EventID: v.EventID, Why: n.Why, Since: api.Time{Time: n.At}}
	if !n.Until.IsZero() {
		out.Until = &api.Time{Time: n.Until}
	}
	return out
}

// suppressionList answers SuppressionList.
func (s *Server) suppressionList(ctx context.Context, q *SuppressionList) (*Suppressions, error) {
	limit, err := limited(q.Limit)
	if err != nil {
		return nil, err
	}
	prefix := suppressionsOf(callerOf(ctx).application)
	out := &Suppressions{Suppressions: []Suppression{}}
	last := ""
	for _, n := range s.o.Queue.Notes(prefix) {
		address := strings.TrimPrefix(n.Key, prefix)
		if address <= q.Cursor {
			continue
		}
		if len(out.Suppressions) == limit {
			out.Cursor = last
			break
		}
		out.Suppressions, last = append(out.Suppressions, suppressionOf(n)), address
	}
	return out, nil
}

// suppressionAdd answers SuppressionAdd.
func (s *Server) suppressionAdd(ctx context.Context, q *SuppressionAdd) (*Suppression, error) {
	who, err := person("address", q.Address)
	if err != nil {
		return nil, err
	}
	var until time.Time
	if q.Until != nil {
		if until = q.Until.Time; !until.After(s.now()) {
			return nil, invalid("until: must be in the future")
		}
	}
	return s.suppress(ctx, callerOf(ctx).application, who.Address, queue.Note{Why: q.Why, Until: until}, "")
}

// suppress puts a suppression on record. n says why, and until when.
func (s *Server) suppress(ctx context.Context, application string, a mail.Address, n queue.Note, eventID string) (*Suppression, error) {
	n.Key, n.By = suppressionKey(application, a), "application "+application
	if _, known := s.o.Queue.Noted(n.Key); !known && full(s.o.Queue.Notes(suppressions), suppressionsOf(application), s.o.Queue.NoteRoom()) {
		return nil, queue.ErrNoteNoRoom
	}
	value, err := json.Marshal(suppressed{Address: a.String(), EventID: eventID})
	if err != nil {
		return nil, err
	}
	n.Value = string(value)
	if err := s.o.Queue.NoteBy(ctx, n); err != nil {
		return nil, err
	}
	n.At = s.now()
	out := suppressionOf(n)
	return &out, nil
}

// full reports whether an application, whose suppressions begin so, can have no more beside all
// that there are. room is for how many notes there is room.
func full(all []queue.Note, prefix string, room int) bool {
	own := 0
	for _, n := range all {
		if strings.HasPrefix(n.Key, prefix) {
			own++
		}
	}
	return own >= mostSuppressed || len(all) >= room/suppressedShare
}

// suppressionEnd answers SuppressionEnd.
func (s *Server) suppressionEnd(ctx context.Context, q *SuppressionEnd) (*Done, error) {
	application := callerOf(ctx).application
	return &Done{}, EndSuppression(ctx, s.o.Queue, application, q.Address, "application "+application)
}

// EndSuppression has an address get mail of an application again, and records by whom.
func EndSuppression(ctx context.Context, q *queue.Queue, application, address, by string) error {
	who, err := person("address", address)
	if err != nil {
		return err
	}
	return q.Unnote(ctx, suppressionKey(application, who.Address), by, "")
}

// unknownThere reports whether the host has said that there is no such mailbox, and not that it
// does not like the message or its sender. A reply that the table lacks is judged by its codes (RFC 3463).
func unknownThere(table *providers.Table, f *event.Failed) bool {
	r := f.Attempt.Reply
	if !r.Permanent() || f.Error != event.ErrorRecipient {
		return false
	}
	if row := table.Match(table.ProviderOf(f.Attempt.Host).Name, r); row.Name != "" {
		return row.Do == providers.Suppress
	}
	return r.Enhanced == "" || strings.HasPrefix(r.Enhanced, "5.1.") || r.Enhanced == "5.2.1"
}
