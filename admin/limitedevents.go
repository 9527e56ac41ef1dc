package admin

import (
	"context"
	"errors"
	"time"

	"connectrpc.com/connect/v2"

	"quorumta/admin/api"
	"quorumta/mail"
)

// ownerCache caches which messages belong to the applications of a limited caller.
type ownerCache struct {
	messages *messageReader
	own      map[mail.MessageID]bool
}

// errOwnerUnknown replaces the error of a failed lookup, which names a message that may not be the caller's.
var errOwnerUnknown = errors.New("cannot tell which messages belong to your applications, because a shard is not responding")

// owns reports whether id, which need not be valid, names one of the caller's messages.
func (c *ownerCache) owns(ctx context.Context, id mail.MessageID) (bool, error) {
	if own, known := c.own[id]; known {
		return own, nil
	}
	if _, err := mail.ParseMessageID(string(id)); err != nil {
		return false, nil
	}
	own, err := c.messages.ownsMessage(ctx, id)
	if err != nil {
		return false, api.NewError(connect.CodeUnavailable, errOwnerUnknown)
	}
	c.put(id, own)
	return own, nil
}

// put caches a result. It clears a full cache.
func (c *ownerCache) put(id mail.MessageID, own bool) {
	if c.own == nil || len(c.own) >= maxCachedMessages {
		c.own = map[mail.MessageID]bool{}
	}
	c.own[id] = own
}

// ownsEvent reports whether an event is about one of the caller's messages.
func (c *ownerCache) ownsEvent(ctx context.Context, e *api.Event) (bool, error) {
	if e.Acceptance != nil {
		c.put(e.ID, callerScope(ctx).Has(e.Acceptance.Owner))
	}
	return c.owns(ctx, e.ID)
}

// streamOwnEvents is streamEvents for a limited caller.
func (s *messageReader) streamOwnEvents(ctx context.Context, q *api.EventsRequest, send func(*api.NumberedEvent) error) error {
	if err := s.checkOwnMessage(ctx, q.ID); err != nil {
		return withConnectCode(err)
	}
	owners := ownerCache{messages: s}
	return s.sendEvents(ctx, q, func(e *api.NumberedEvent) error {
		if e.Rejection == nil { // rejections are searched within the scope
			if own, err := owners.ownsEvent(ctx, &e.Event); !own {
				return err
			}
		}
		return send(e)
	})
}

// maxSkipTime is how long one request skips pages that have only other applications' events.
const maxSkipTime = 10 * time.Second

// eventPageOwn is eventPage for a limited caller. It returns only the events of the caller's applications, skips pages
// without any for up to maxSkipTime, and seals the cursor. It modifies q.
func (s *messageReader) eventPageOwn(ctx context.Context, q *api.EventPageRequest) (page *api.EventPage, err error) {
	q.Cursor, err = s.cursors.unseal(q.Cursor)
	if err != nil {
		return nil, err
	}
	owners := ownerCache{messages: s}
	start := time.Now()
	deadline := start.Add(min(time.Duration(q.WaitSeconds)*time.Second, maxEventWait))
	for {
		page, err = s.eventPage(ctx, q)
		if err != nil {
			return nil, err
		}
		all := page.Events
		page.Events = []api.NumberedEvent{}
		for i := range all {
			own, err := owners.ownsEvent(ctx, &all[i].Event)
			if err != nil {
				return nil, err
			}
			if own {
				page.Events = append(page.Events, all[i])
			}
		}
		skipping := page.More && page.Cursor != q.Cursor && time.Since(start) < maxSkipTime
		if len(page.Events)+len(page.Missing) > 0 || (!skipping && !time.Now().Before(deadline)) {
			page.Cursor = s.cursors.seal(page.Cursor)
			return page, nil
		}
		q.Cursor = page.Cursor
		q.WaitSeconds = int((max(time.Until(deadline), 0) + time.Second - 1) / time.Second)
	}
}
