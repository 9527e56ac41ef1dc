package admin

import (
	"context"
	"errors"
	"reflect"
	"slices"

	"connectrpc.com/connect"

	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// maxCachedMessages is the size at which a stream's recipient or sender cache is cleared.
const maxCachedMessages = 10_000

// recipientCache caches the recipients of the messages in a stream, because events refer to recipients only by
// index. It omits messages of which the caller sees only a part.
type recipientCache struct {
	server  *Server
	entries map[mail.MessageID][]string
}

// visibleRecord is a record as the caller sees it, and the visible recipients of its message.
type visibleRecord struct {
	state.Record
	to []string
}

// lookup returns the visible form of r, or nil if it has none. It reads the history on a cache miss, or if r changes
// the recipients.
func (c *recipientCache) lookup(ctx context.Context, r state.Record) (*visibleRecord, error) {
	to, cached := c.entries[r.ID]
	if cached && r.Event.Kind() != event.KindExpanded && r.Event.Kind() != event.KindEdited {
		return &visibleRecord{r, to}, nil
	}
	if c.entries == nil || len(c.entries) >= maxCachedMessages {
		c.entries = map[mail.MessageID][]string{}
	}
	history := []state.Record{r}
	if r.Event.Kind() != event.KindAccepted {
		var err error
		_, history, err = c.server.queue.Show(ctx, r.ID)
		switch {
		case err != nil && c.server.scope(ctx) == nil:
			return &visibleRecord{r, to}, nil
		case errors.Is(err, queue.ErrNotFound):
			return nil, nil
		case err != nil:
			return nil, connect.NewError(connect.CodeUnavailable, errOwnerUnknown)
		}
	}
	position := len(history)
	if c.server.scope(ctx) != nil {
		history, position = locateRecord(history, r)
	}
	view := c.server.view(ctx, history, nil)
	to = historyRecipients(view.History)
	if !view.HidesHistory() {
		c.entries[r.ID] = to
		return &visibleRecord{r, to}, nil
	}
	delete(c.entries, r.ID)
	if index, visible := view.RecordIndex(position); visible {
		return &visibleRecord{view.History[index], to}, nil
	}
	return nil, nil
}

// locateRecord returns a history that has r, and its position. A new record may not have reached the replica that
// supplied the history.
func locateRecord(history []state.Record, r state.Record) ([]state.Record, int) {
	i := slices.IndexFunc(history, func(stored state.Record) bool {
		return stored.At.Equal(r.At) && reflect.DeepEqual(stored.Event, r.Event)
	})
	if i < 0 {
		return append(history, r), len(history)
	}
	return history, i
}
