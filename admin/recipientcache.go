package admin

import (
	"context"
	"errors"
	"reflect"
	"slices"

	"connectrpc.com/connect/v2"

	"quorumta/admin/api"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/leader"
	"quorumta/queue/search"
	"quorumta/queue/state"
	"quorumta/queue/summary"
)

// maxCachedMessages is the size at which a stream's recipient or sender cache is cleared.
const maxCachedMessages = 10_000

// recipientCache caches the recipients of the messages in a stream, because events refer to recipients only by
// index. Of the messages of which the caller sees only a part, it keeps the last.
type recipientCache struct {
	messages *messageReader
	entries  map[mail.MessageID][]string
	// partial is the last message of which the caller sees only a part.
	partial partialMessage
}

// partialMessage is a stored history, and the view and the recipients that the caller sees of it.
type partialMessage struct {
	history []state.Record
	view    search.View
	to      []string
}

// visible returns the visible form of the stored record at a position, or nil if it has none.
func (p *partialMessage) visible(position int) *visibleRecord {
	if index, visible := p.view.RecordIndex(position); visible {
		return &visibleRecord{p.view.History[index], p.to}
	}
	return nil
}

// visibleRecord is a record as the caller sees it, and the visible recipients of its message.
type visibleRecord struct {
	state.Record
	to []string
}

// lookup returns the visible form of r, or nil if it has none. It reads the history on a cache miss, or if r changes
// the recipients in a way that the cache cannot follow.
func (c *recipientCache) lookup(ctx context.Context, r state.Record) (*visibleRecord, error) {
	to, cached := c.entries[r.ID]
	if cached && r.Event.Kind() != event.KindExpanded && r.Event.Kind() != event.KindEdited {
		return &visibleRecord{r, to}, nil
	}
	if e, ok := r.Event.(*event.Expanded); ok && cached && c.extend(ctx, r.ID, e) {
		return &visibleRecord{r, c.entries[r.ID]}, nil
	}
	// c.partial caches the last message whose history is partly hidden from the caller.
	if known := c.partial.history; len(known) > 0 && known[0].ID == r.ID {
		if position := indexOfRecord(known, r); position >= 0 {
			return c.partial.visible(position), nil
		}
	}
	if c.entries == nil || len(c.entries) >= maxCachedMessages {
		c.entries = map[mail.MessageID][]string{}
	}
	history := []state.Record{r}
	if r.Event.Kind() != event.KindAccepted {
		var err error
		_, history, err = c.messages.queue.Show(ctx, r.ID)
		switch {
		// An unlimited caller may see the record even if its history cannot be read.
		case err != nil && callerScope(ctx) == nil:
			return &visibleRecord{r, to}, nil
		case errors.Is(err, leader.ErrNotFound):
			return nil, nil
		case err != nil:
			return nil, api.NewError(connect.CodeUnavailable, errOwnerUnknown)
		}
	}
	position := len(history)
	if callerScope(ctx) != nil {
		history, position = locateRecord(history, r)
	}
	view := c.messages.messageView(ctx, history, nil)
	to = summary.Names(view.History)
	if !view.HidesHistory() {
		c.entries[r.ID] = to
		return &visibleRecord{r, to}, nil
	}
	delete(c.entries, r.ID)
	c.partial = partialMessage{history, view, to}
	return c.partial.visible(position), nil
}

// extend makes the cached recipients of a message include those of an expansion, of which a large list has hundreds. It
// returns false if the history must be read instead.
func (c *recipientCache) extend(ctx context.Context, id mail.MessageID, e *event.Expanded) bool {
	to := c.entries[id]
	mayHide := slices.ContainsFunc(e.Children, func(child event.Child) bool { return child.Copy || child.SkipHandling })
	switch {
	case e.ExpectedCount == 0, mayHide && callerScope(ctx) != nil:
		return false
	// ExpectedCount is the number of recipients before the expansion.
	case int(e.ExpectedCount) == len(to):
		for _, child := range e.Children {
			to = append(to, child.Name())
		}
		c.entries[id] = to
	}
	return int(e.ExpectedCount)+len(e.Children) <= len(to)
}

// locateRecord returns a history that has r, and its position. A new record may not have reached the replica that
// supplied the history.
func locateRecord(history []state.Record, r state.Record) ([]state.Record, int) {
	i := indexOfRecord(history, r)
	if i < 0 {
		return append(history, r), len(history)
	}
	return history, i
}

// indexOfRecord returns the position of r in a history, or -1.
func indexOfRecord(history []state.Record, r state.Record) int {
	return slices.IndexFunc(history, func(stored state.Record) bool {
		return stored.At.Equal(r.At) && reflect.DeepEqual(stored.Event, r.Event)
	})
}
